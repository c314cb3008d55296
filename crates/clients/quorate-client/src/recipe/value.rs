//! Values that many processes change.

use crate::recipe::{Run, finish};
use crate::{Acl, Bytes, Client, Error, if_there};
use client_core::News;
use std::sync::Arc;

/// The data of a node, which many processes change without losing a change of another.
///
/// ```no_run
/// # async fn run(client: quorate_client::Client) -> Result<(), quorate_client::Error> {
/// let members = client.value("/members");
/// members.update(|old| [old.map_or(&b""[..], |old| old), b"host-7\n"].concat().into()).await?;
/// # Ok(())
/// # }
/// ```
///
/// Each change is made once, also when the reply is lost. Keep the value and clone it: a change takes one
/// round trip as long as nobody else makes one.
#[derive(Clone, Debug)]
pub struct SharedValue {
    pub(super) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(super) struct Inner {
    pub(super) client: Client,
    pub(super) value: client_core::Value,
}

impl Client {
    /// The value of a node. The node and those above it are created when they are needed.
    #[must_use]
    pub fn value(&self, path: &str) -> SharedValue {
        let value = client_core::Value::new(path, Acl::open());
        SharedValue { inner: Arc::new(Inner { client: self.clone(), value }) }
    }
}

impl SharedValue {
    /// The access list of the nodes that are created.
    #[must_use]
    pub fn acl(self, acl: Vec<Acl>) -> SharedValue {
        let value = client_core::Value::new(&self.inner.value.path, acl);
        SharedValue { inner: Arc::new(Inner { client: self.inner.client.clone(), value }) }
    }

    /// The present data; `None` if there is no node. All changes that were made before this call are in
    /// it, also through a server that is behind.
    ///
    /// # Errors
    /// Those of [`Client::get`], except that the node may be missing.
    pub async fn get(&self) -> Result<Option<Bytes>, Error> {
        let Inner { client, value } = &*self.inner;
        let (sync, get) = (client.sync(&value.path), client.get(&value.path));
        sync.await?;
        Ok(if_there(get.await)?.map(|(data, _)| data))
    }

    /// Replaces the data, and returns what it was.
    ///
    /// # Errors
    /// Those of [`SharedValue::update`].
    pub async fn set(&self, data: impl Into<Bytes>) -> Result<Option<Bytes>, Error> {
        let data = data.into();
        self.change(move |_| Ok(data.clone())).await.map(|(before, _)| before)
    }

    /// Replaces the data if it is as expected, and says whether it was. `None` stands for no node.
    ///
    /// # Errors
    /// Those of [`SharedValue::update`].
    pub async fn compare_and_set(
        &self,
        expected: Option<Bytes>,
        data: impl Into<Bytes>,
    ) -> Result<bool, Error> {
        let data = data.into();
        let change = move |old: Option<&Bytes>| match old == expected.as_ref() {
            true => Ok(data.clone()),
            false => Err("the current value is not the expected one".to_owned()),
        };
        match self.change(change).await {
            Ok(_) => Ok(true),
            Err(Error::Unfit { .. }) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Makes the new data from the old data, and returns it. The function is called again when somebody
    /// else was faster.
    ///
    /// # Errors
    /// The session is over, or the access lists forbid it. If the future is dropped, or the session ends
    /// meanwhile, the change may be made or not.
    pub async fn update(
        &self,
        mut make: impl FnMut(Option<&Bytes>) -> Bytes + Send + 'static,
    ) -> Result<Bytes, Error> {
        self.change(move |old| Ok(make(old))).await.map(|(_, after)| after)
    }

    async fn change(
        &self,
        change: impl FnMut(Option<&Bytes>) -> Result<Bytes, String> + Send + 'static,
    ) -> Result<(Option<Bytes>, Bytes), Error> {
        let random = u128::from_le_bytes(crate::builder::random()?);
        let recipe = self.inner.value.clone().update(change, random);
        let news = finish(&self.inner.client, recipe).await?;
        let News::Updated { before, after, .. } = news else { return Err(Error::Closed) };
        Ok((before, after))
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        if !self.value.is_clean() {
            // Without a session nothing is left.
            let _ = Run::begin(self.client.handle(), self.value.clone().clean(), drop);
        }
    }
}
