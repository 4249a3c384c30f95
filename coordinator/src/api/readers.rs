//! Views by the role of who asks for them: command output goes only to operators.

use super::{Api, answer::group_status, operator::OperatorApi};
use lockkeeper_core::{identity::Right, view::Audience};
use lockkeeper_proto::{
    pb::{OperatorView, OperatorViewRequest},
    port::View,
};
use tonic::{Request, Response, Status};

/// What views for `audience` are made from.
pub(crate) fn shown_to(audience: Audience, view: &View) -> View {
    View { state: audience.state(&view.state), ..view.clone() }
}

impl OperatorApi {
    /// Refuses who may not read.
    pub(super) fn audience<T>(&self, request: &Request<T>) -> Result<Audience, Status> {
        Ok(Audience::of(self.actor(request, Right::Read)?.role))
    }

    /// What a reader is shown from.
    pub(super) async fn seen(
        &self,
        request: &Request<OperatorViewRequest>,
    ) -> Result<(View, Audience), Status> {
        let audience = self.audience(request)?;
        self.0.sightings.refresh().await;
        let view = self.0.view(request.get_ref().linearizable).await.map_err(|e| group_status(&e))?;
        Ok((shown_to(audience, &view), audience))
    }

    pub(super) async fn shown(
        &self,
        request: Request<OperatorViewRequest>,
        show: impl Fn(&Api, &View) -> String,
    ) -> Result<Response<OperatorView>, Status> {
        let (view, audience) = self.seen(&request).await?;
        Ok(Response::new(OperatorView { json: audience.json(show(&self.0, &view)) }))
    }

    /// For a view of the log alone, which holds files or digests that must keep every byte.
    pub(super) async fn verbatim(
        &self,
        request: Request<OperatorViewRequest>,
        show: impl Fn(&Api, &View) -> String,
    ) -> Result<Response<OperatorView>, Status> {
        let (view, _) = self.seen(&request).await?;
        Ok(Response::new(OperatorView { json: show(&self.0, &view) }))
    }
}
