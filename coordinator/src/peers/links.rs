//! Connections to other agents that stand. Greetings keep them up, so the leader's question to a thousand agents needs no thousand handshakes.

use crate::limits;
use lockkeeper_core::ids::MemberName;
use lockkeeper_proto::transport::{Dialer, ExpectedPeer, TransportError, is_silence};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use tokio::time::{Duration, Instant, timeout};
use tonic::{Status, transport::Channel};

/// The connections over which the last greeting was answered.
pub struct Links {
    dialer: Arc<dyn Dialer>,
    answered: Mutex<BTreeMap<MemberName, Link>>,
}

struct Link {
    address: String,
    channel: Channel,
}

impl Links {
    pub fn new(dialer: Arc<dyn Dialer>) -> Self {
        Self { dialer, answered: Mutex::default() }
    }

    /// To how many agents one stands.
    pub fn count(&self) -> usize {
        self.answered().len()
    }

    /// Makes a short call, and keeps its connection if the peer answered in time, with whatever. None if it did not.
    pub(crate) async fn greet<T, F: Future<Output = Result<T, Status>>>(
        &self,
        member: &MemberName,
        address: &str,
        call: impl FnOnce(Channel) -> F,
    ) -> Option<Result<T, Status>> {
        let channel = self.to(member, address).unwrap_or_else(|| self.dial(member, address));
        let answer = timeout(limits::GREETING_WITHIN.into(), call(channel.clone())).await.ok();
        let answer = answer.filter(|answer| !answer.as_ref().is_err_and(is_unanswered));
        // A long call that is under way has the channel itself, and keeps its own patience.
        match answer {
            Some(_) => self.answered().insert(member.clone(), Link { address: address.to_owned(), channel }),
            None => self.answered().remove(member),
        };
        answer
    }

    /// Makes a call that may take long. One that meets the end of an old connection is made again over a new one.
    pub(crate) async fn ask<T, F: Future<Output = Result<T, Status>>>(
        &self,
        member: &MemberName,
        address: &str,
        call: impl Fn(Channel) -> F,
    ) -> Result<T, Status> {
        if let Some(channel) = self.to(member, address) {
            let begun = Instant::now();
            match call(channel).await {
                Err(status)
                    if is_silence(&status) && begun.elapsed() < Duration::from(limits::BEAT_EVERY) => {}
                answer => return answer,
            }
        }
        call(self.dial(member, address)).await
    }

    /// Closes those to whoever is not greeted any more.
    pub(crate) fn retain(&self, is_greeted: impl Fn(&MemberName) -> bool) {
        self.answered().retain(|member, _| is_greeted(member));
    }

    fn to(&self, member: &MemberName, address: &str) -> Option<Channel> {
        self.answered().get(member).filter(|link| link.address == address).map(|link| link.channel.clone())
    }

    fn dial(&self, member: &MemberName, address: &str) -> Channel {
        self.dialer.patient_channel(address, ExpectedPeer::Member(member.clone()))
    }

    fn answered(&self) -> MutexGuard<'_, BTreeMap<MemberName, Link>> {
        self.answered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_unanswered(status: &Status) -> bool {
    is_silence(status) || TransportError::behind(status).is_some()
}

#[cfg(test)]
mod tests;
