//! How a call is refused.

use lockkeeper_core::rollout::Reply;
use lockkeeper_proto::{pb::OperatorReply, port::GroupError, transport::coded_status};
use tonic::{Code, Response, Status};

/// What the group said to a call that it did not take.
pub(super) fn group_status(error: &GroupError) -> Status {
    let (code, page) = match error {
        GroupError::NoLeader(_) => (Code::Unavailable, "LK3101"),
        GroupError::Timeout(_) => (Code::DeadlineExceeded, "LK3102"),
        GroupError::Stopping => (Code::Unavailable, "LK3103"),
        GroupError::Refused(_) => (Code::InvalidArgument, "LK3104"),
    };
    coded_status(code, page, error.to_string())
}

/// A field that cannot be used.
pub(super) fn bad(field: &str, error: impl std::fmt::Display) -> Status {
    coded_status(Code::InvalidArgument, "LK3106", format!("LK3106: {field}: {error}"))
}

/// A refused file: nothing was proposed.
pub(super) fn faulty(faults: String) -> Response<OperatorReply> {
    Response::new(OperatorReply { reply: Vec::new(), faults })
}

/// For calls whose answer has no place for a rejection.
pub(super) fn applied(reply: Reply) -> Result<(), Status> {
    let Reply::Rejected(rejection) = reply else { return Ok(()) };
    Err(coded_status(
        Code::FailedPrecondition,
        rejection.code(),
        format!("{}: {rejection}", rejection.code()),
    ))
}
