//! The names of prepared transactions, and the records of their outcomes. A database lists these
//! names together with arbitrary names from other software. Also the requests of DTM's SDKs.

use quorate_tx::{BranchName, record_text};
use saga_core::dtm::{DtmOperation, DtmRequest, describe};
use saga_core::{CallOutcome, SagaCommand, SagaDriver, SagaRecord};

/// A parsed name must format to the same text, so that each branch has exactly one name.
pub(crate) fn names(data: &[u8]) {
    if let Ok(text) = std::str::from_utf8(data)
        && let Some(name) = BranchName::parse(text)
    {
        assert_eq!(name.to_string(), text);
        assert!(name.transaction_prefix().len() <= 64, "XA takes no more");
    }
}

/// A formatted record must parse to the same record.
pub(crate) fn records(data: &[u8]) {
    if let Some(text) = record_text(data) {
        assert_eq!(record_text(text.as_bytes()), Some(text));
    }
}

/// Each line is a request of DTM's protocol, after a byte that selects its route. Whatever the
/// requests store must read back, and must come to an end if the services succeed.
pub(crate) fn dtm_requests(data: &[u8]) {
    use DtmOperation::{Abort, Prepare, RegisterBranch, Submit};
    let mut record = SagaRecord::Missing;
    for (route, body) in data.split(|byte| *byte == b'\n').filter_map(<[u8]>::split_first) {
        let operation = [Prepare, RegisterBranch, Submit, Abort][usize::from(route % 4)];
        if let Ok(request) = DtmRequest::parse(operation, body)
            && let Ok(Some(saga)) = request.plan(&record, 0)
        {
            let stored = serde_json::to_vec(&saga).expect("a saga is plain data");
            record =
                SagaRecord::Unfinished(serde_json::from_slice(&stored).expect("it reads back"));
        }
    }
    assert!(describe("gid", &record).is_object());
    let Some(mut driver) = record.unfinished().cloned().map(SagaDriver::new) else { return };
    loop {
        match driver.poll(u64::MAX) {
            SagaCommand::Save => {}
            SagaCommand::Call(call) => driver.respond(u64::MAX, &call, &CallOutcome::Succeeded),
            SagaCommand::Finish => return,
            SagaCommand::Wait(_) => panic!("it waits, although all times have passed"),
        }
    }
}
