//! Serialization with `serde` and `minicbor`, each behind the feature of that name.

#[cfg(any(test, feature = "serde"))]
mod with_serde {
    use crate::{SortedMap, SortedSet};
    use serde::de::{MapAccess, Visitor};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use std::fmt;

    impl<K: Serialize, V: Serialize> Serialize for SortedMap<K, V> {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_map(self)
        }
    }

    impl<T: Serialize> Serialize for SortedSet<T> {
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            serializer.collect_seq(self)
        }
    }

    impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Deserialize<'de> for SortedMap<K, V> {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            deserializer.deserialize_map(Fill(SortedMap::new()))
        }
    }

    struct Fill<K, V>(SortedMap<K, V>);

    impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Visitor<'de> for Fill<K, V> {
        type Value = SortedMap<K, V>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a map")
        }

        fn visit_map<A: MapAccess<'de>>(mut self, mut input: A) -> Result<Self::Value, A::Error> {
            while let Some((key, value)) = input.next_entry()? {
                self.0.insert(key, value);
            }
            Ok(self.0)
        }
    }

    impl<'de, T: Deserialize<'de> + Ord> Deserialize<'de> for SortedSet<T> {
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            Vec::deserialize(deserializer).map(SortedSet::from_iter)
        }
    }
}

#[cfg(any(test, feature = "minicbor"))]
mod with_minicbor {
    use crate::{SortedMap, SortedSet};
    use minicbor::encode::{self, Write};
    use minicbor::{Decode, Decoder, Encode, Encoder, decode};

    impl<C, K: Encode<C>, V: Encode<C>> Encode<C> for SortedMap<K, V> {
        fn encode<W: Write>(
            &self,
            encoder: &mut Encoder<W>,
            context: &mut C,
        ) -> Result<(), encode::Error<W::Error>> {
            encoder.map(self.len() as u64)?;
            for (key, value) in self {
                key.encode(encoder, context)?;
                value.encode(encoder, context)?;
            }
            Ok(())
        }
    }

    impl<C, T: Encode<C>> Encode<C> for SortedSet<T> {
        fn encode<W: Write>(
            &self,
            encoder: &mut Encoder<W>,
            context: &mut C,
        ) -> Result<(), encode::Error<W::Error>> {
            encoder.array(self.len() as u64)?;
            self.iter().try_for_each(|element| element.encode(encoder, context))
        }
    }

    impl<'b, C, K: Decode<'b, C> + Ord, V: Decode<'b, C>> Decode<'b, C> for SortedMap<K, V> {
        fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
            decoder.map_iter_with(context)?.collect()
        }
    }

    impl<'b, C, T: Decode<'b, C> + Ord> Decode<'b, C> for SortedSet<T> {
        fn decode(decoder: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
            decoder.array_iter_with(context)?.collect()
        }
    }
}
