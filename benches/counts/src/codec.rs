//! Decodes requests, and encodes replies and events.

use crate::batch::{Benchmark, BenchmarkRun};
use crate::harness::WALL_TIME;
use crate::requests::{BenchmarkRequest, DATA, OPS_PER_MULTI, existing_path, request_frames};
use jute::{Decode, Encode, Reader, put_buffer};
use keeper::{Frame, FrameDecoder};
use std::hint::black_box;
use wire::{
    CreateRequest, EventType, MultiIter, OpCode, PathWatchRequest, ReplyHeader, RequestHeader,
    SetDataRequest, Stat, encode_event,
};

pub(crate) const BENCHMARKS: &[Benchmark] = &[
    Benchmark::new("decode-get", COUNT, || set_up_decode(BenchmarkRequest::Get)),
    Benchmark::new("decode-set", COUNT, || set_up_decode(BenchmarkRequest::Set)),
    Benchmark::new("decode-create", COUNT, || set_up_decode(BenchmarkRequest::Create)),
    Benchmark::new("decode-multi10", COUNT, || set_up_decode(BenchmarkRequest::Multi)),
    Benchmark::new("encode-data", COUNT, || set_up_encode(encode_data_reply)),
    Benchmark::new("encode-event", COUNT, || set_up_encode(encode_watch_event)),
];

const COUNT: usize = 1000;

/// A batch that splits a byte stream into frames and decodes them.
struct DecodeBenchmark {
    request: BenchmarkRequest,
    bytes: Vec<u8>,
    decoded: usize,
}

fn set_up_decode(request: BenchmarkRequest) -> Box<dyn BenchmarkRun> {
    Box::new(DecodeBenchmark { request, bytes: request_frames(request, COUNT), decoded: 0 })
}

impl BenchmarkRun for DecodeBenchmark {
    fn run(&mut self) -> usize {
        let mut frames = FrameDecoder::new(self.bytes.len());
        let mut at = 0;
        while let Ok(Frame::Payload(range)) = frames.next(&self.bytes[at..], |_| false) {
            let mut reader = Reader::new(&self.bytes[at + range.start..at + range.end]);
            let header = RequestHeader::decode(&mut reader);
            self.decoded += usize::from(header.is_ok()) * decode_body(self.request, &mut reader);
            at += range.end;
        }
        self.decoded
    }

    fn assert_results(&mut self) {
        let each = if self.request == BenchmarkRequest::Multi { OPS_PER_MULTI } else { 1 };
        assert_eq!(self.decoded, COUNT * each, "all were decoded");
    }
}

/// Decodes a body. Returns the number of records that were well-formed.
fn decode_body(request: BenchmarkRequest, reader: &mut Reader<'_>) -> usize {
    let is_ok = match request {
        BenchmarkRequest::Set => black_box(SetDataRequest::decode(reader)).is_ok(),
        BenchmarkRequest::Create => black_box(CreateRequest::decode(reader)).is_ok(),
        BenchmarkRequest::Multi => return decode_multi(reader.clone()),
        BenchmarkRequest::Get | BenchmarkRequest::Watch | BenchmarkRequest::Children => {
            black_box(PathWatchRequest::decode(reader)).is_ok()
        }
        BenchmarkRequest::Delete | BenchmarkRequest::MultiSet | BenchmarkRequest::Close => false,
    };
    usize::from(is_ok)
}

fn decode_multi(reader: Reader<'_>) -> usize {
    let mut parts = MultiIter::new(reader);
    let mut count = 0;
    while let Ok(Some(op)) = parts.next_op() {
        let is_create = op == OpCode::Create.number();
        count +=
            usize::from(is_create && black_box(CreateRequest::decode(&mut parts.reader)).is_ok());
    }
    count
}

/// A batch that appends payloads to one preallocated buffer.
struct EncodeBenchmark {
    put: fn(&mut Vec<u8>, &str, i64),
    paths: Vec<String>,
    out: Vec<u8>,
}

fn set_up_encode(put: fn(&mut Vec<u8>, &str, i64)) -> Box<dyn BenchmarkRun> {
    let paths = (0..COUNT).map(existing_path).collect();
    Box::new(EncodeBenchmark { put, paths, out: Vec::with_capacity(1 << 20) })
}

impl BenchmarkRun for EncodeBenchmark {
    fn run(&mut self) -> usize {
        for (zxid, path) in (1..).zip(&self.paths) {
            (self.put)(&mut self.out, path, zxid);
        }
        self.out.len()
    }

    fn assert_results(&mut self) {
        assert!(self.out.len() >= COUNT * 50 && self.out.capacity() <= 1 << 20);
    }
}

/// The reply to a getData.
fn encode_data_reply(out: &mut Vec<u8>, _: &str, zxid: i64) {
    ReplyHeader { xid: 1, zxid, err: 0 }.encode(out);
    put_buffer(out, Some(&DATA));
    Stat { czxid: zxid, mzxid: zxid, ctime: WALL_TIME.0, ..Stat::default() }.encode(out);
}

fn encode_watch_event(out: &mut Vec<u8>, path: &str, zxid: i64) {
    encode_event(out, zxid, EventType::NodeDataChanged, path);
}
