//! Reads a snapshot's uncompressed bytes through a window that grows only as data actually arrives.

use super::xerial::Decompressor;
use crate::{Compression, DiskFile};
use flate2::bufread::MultiGzDecoder;
use simd_adler32::Adler32;
use std::io::{self, BufReader, Read};

/// The read window, and the running checksum of the consumed bytes.
pub(super) struct ChecksummedReader<F> {
    stream: DecompressingStream<F>,
    window: Vec<u8>,
    /// How many bytes of the window are filled. The rest is space for the next read.
    filled: usize,
    /// The position of the window's first byte in the stream.
    window_at: u64,
    /// How many bytes of the window have been consumed.
    done: usize,
    /// How many bytes of the window are included in the checksum; at most `done`.
    hashed: usize,
    checksum: Adler32,
    ended: bool,
}

enum DecompressingStream<F> {
    Plain(SequentialFileReader<F>),
    Gzip(MultiGzDecoder<BufReader<SequentialFileReader<F>>>),
    Snappy(Box<Decompressor<BufReader<SequentialFileReader<F>>>>),
}

impl<F: DiskFile> ChecksummedReader<F> {
    pub(super) fn open(file: F, compression: Compression) -> io::Result<ChecksummedReader<F>> {
        let stream = SequentialFileReader { file, offset: 0 };
        let buffered = |stream| BufReader::with_capacity(CHUNK_SIZE, stream);
        let stream = match compression {
            Compression::None => DecompressingStream::Plain(stream),
            Compression::Gzip => DecompressingStream::Gzip(MultiGzDecoder::new(buffered(stream))),
            Compression::Snappy => {
                DecompressingStream::Snappy(Box::new(Decompressor::new(buffered(stream))?))
            }
        };
        Ok(ChecksummedReader {
            stream,
            window: Vec::new(),
            filled: 0,
            window_at: 0,
            done: 0,
            hashed: 0,
            checksum: Adler32::new(),
            ended: false,
        })
    }

    /// The offset of the next byte.
    pub(super) fn position(&self) -> u64 {
        self.window_at + self.done as u64
    }

    /// The bytes in memory from the position on.
    pub(super) fn buffered(&self) -> &[u8] {
        &self.window[self.done..self.filled]
    }

    /// The `size` bytes before the position; the window still holds them.
    pub(super) fn last_consumed(&self, size: usize) -> &[u8] {
        &self.window[self.done - size..self.done]
    }

    pub(super) fn consume(&mut self, size: usize) {
        debug_assert!(size <= self.buffered().len());
        self.done += size;
    }

    /// The Adler-32 of everything before the position.
    pub(super) fn checksum(&mut self) -> u64 {
        self.checksum.write(&self.window[self.hashed..self.done]);
        self.hashed = self.done;
        u64::from(self.checksum.finish())
    }

    /// Reads until `size` bytes are available. Returns false if the stream ends first.
    #[inline]
    pub(super) fn fill(&mut self, size: usize) -> io::Result<bool> {
        if self.filled - self.done >= size { Ok(true) } else { self.refill(size) }
    }

    #[cold]
    fn refill(&mut self, size: usize) -> io::Result<bool> {
        self.checksum();
        self.window.copy_within(self.done..self.filled, 0);
        self.filled -= self.done;
        self.window_at += self.done as u64;
        (self.done, self.hashed) = (0, 0);
        while self.filled < size && !self.ended {
            self.read_chunk()?;
        }
        Ok(self.filled >= size)
    }

    fn read_chunk(&mut self) -> io::Result<()> {
        let end = self.filled + CHUNK_SIZE;
        if self.window.is_empty() {
            // `resize` would write the zeros one by one in a build with little optimization.
            self.window = vec![0; end];
        } else if self.window.len() < end {
            self.window.resize(end, 0);
        }
        let target = &mut self.window[self.filled..end];
        let read = match &mut self.stream {
            DecompressingStream::Plain(stream) => stream.read(target),
            DecompressingStream::Gzip(stream) => stream.read(target),
            DecompressingStream::Snappy(stream) => stream.read(target),
        }?;
        self.filled += read;
        self.ended = read == 0;
        Ok(())
    }
}

impl<F> std::fmt::Debug for ChecksummedReader<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Source").field("window_at", &self.window_at).finish_non_exhaustive()
    }
}

/// A file read from its beginning.
struct SequentialFileReader<F> {
    file: F,
    offset: u64,
}

impl<F: DiskFile> Read for SequentialFileReader<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.file.read_at(self.offset, buffer)?;
        self.offset += read as u64;
        Ok(read)
    }
}

/// How much is read at a time, in bytes.
const CHUNK_SIZE: usize = 1024 * 1024;
