//! The receiving end of the stream of entries.

use super::super::refusal::RaftRefusal;
use super::super::status::{GroupStanding, RaftStatus};
use super::{RaftService, next_frame, stopped, unreadable};
use futures::StreamExt;
use futures::stream::BoxStream;
use lockkeeper_proto::pb;
use lockkeeper_proto::wire::raft::{AppendFrame, AppendRequest, AppendResponse};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::watch;
use tonic::{Extensions, Status, Streaming};

/// Why the requests ended, if not in order. Told to the leader after the last answer.
type Ended = Arc<Mutex<Option<Status>>>;

pub(super) async fn serve(
    service: &RaftService,
    connection: &Extensions,
    mut frames: Streaming<pb::RaftAppendFrame>,
) -> Result<BoxStream<'static, Result<pb::RaftAppendResponse, Status>>, Status> {
    let Some(AppendFrame::Open(header)) = next_frame(&mut frames).await? else {
        return Err(RaftRefusal::Stream("an append stream begins with its header").to_status());
    };
    service.admit(&header, connection)?;
    let ended = Ended::default();
    let parts = (frames, service.handle.status(), ended.clone());
    let requests = futures::stream::unfold(parts, |(mut frames, mut status, ended)| async move {
        match next_request(&mut frames, &mut status).await {
            Ok(request) => request.map(|request| (request, (frames, status, ended))),
            Err(status) => {
                *ended.lock().unwrap_or_else(PoisonError::into_inner) = Some(status);
                None
            }
        }
    });
    let handle = service.handle.clone();
    let answers = service.handle.inbound().append(requests.boxed()).map(move |answer| {
        if let Ok(AppendResponse::Matched(_) | AppendResponse::Conflict(_)) = &answer {
            handle.note_leader();
        }
        answer.map(Into::into).map_err(stopped)
    });
    let complaint =
        futures::stream::once(
            async move { ended.lock().unwrap_or_else(PoisonError::into_inner).take().map(Err) },
        );
    Ok(answers.chain(complaint.filter_map(std::future::ready)).boxed())
}

/// Waits as long as the leader likes: between two changes of membership nothing need be sent on this stream. But no
/// longer than this node takes part: a server that stops waits for its streams.
async fn next_request(
    frames: &mut Streaming<pb::RaftAppendFrame>,
    status: &mut watch::Receiver<RaftStatus>,
) -> Result<Option<AppendRequest>, Status> {
    let frame = tokio::select! {
        // The end first: a leader that always has more to send must not keep a stopped node busy, not even by chance.
        biased;
        _stopped = status.wait_for(|status| status.standing == GroupStanding::Stopped) => return Ok(None),
        frame = frames.message() => frame?,
    };
    let Some(frame) = frame else {
        return Ok(None);
    };
    match AppendFrame::try_from(frame).map_err(unreadable)? {
        AppendFrame::Append(request) => Ok(Some(request)),
        AppendFrame::Open(_) => Err(RaftRefusal::Stream("a stream has one header").to_status()),
    }
}
