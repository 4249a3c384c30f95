//! Puts the filters in force, reads them back, and takes them away.
//!
//! They have a sublayer of their own in the platform that Windows' firewall is built on. What one sublayer blocks stays blocked,
//! so they hold whatever rules the firewall has, and when it is off. They outlive a boot.

use super::{
    IsolationState,
    filters::{self, Direction, Filter, Rule},
    rules::Isolation,
};
use crate::code::HostCode;
use lockkeeper_agent::host::Failure;
use std::{collections::BTreeSet, io, net::IpAddr, path::Path};
use wfp::{
    ActionType, FilterBuilder, FilterEngineBuilder, FilterEnumerator, FilterLifetime, FilterWeight, Guid,
    IcmpConditionBuilder, IpAddressConditionBuilder, Layer, LoopbackConditionBuilder, PortConditionBuilder,
    ProtocolConditionBuilder, ProviderBuilder, SubLayerBuilder, SubLayerEnumerator, Transaction,
};

/// What [`check`] has found when it succeeds.
pub const CHECKED: &str = "the filtering platform would accept them";

/// Marks what is ours; nothing else is touched.
const PROVIDER: Guid = Guid::from_u128(0x5b0c_8e52_7d1f_4c69_a3b4_6e0f_92d7_c801);
const SUBLAYER: Guid = Guid::from_u128(0x5b0c_8e52_7d1f_4c69_a3b4_6e0f_92d7_c802);

/// Does something in one transaction, which counts if it `keeps`.
async fn transact<T: Send + 'static>(
    keeps: bool,
    act: impl FnOnce(&Transaction<'_>) -> io::Result<T> + Send + 'static,
) -> Result<T, Failure> {
    let done = tokio::task::spawn_blocking(move || {
        let mut engine = FilterEngineBuilder::default().open()?;
        let transaction = Transaction::new(&mut engine)?;
        let answer = act(&transaction)?;
        if keeps { transaction.commit() } else { transaction.abort() }.map(|()| answer)
    });
    let done = done.await.unwrap_or_else(|broken| Err(io::Error::other(broken)));
    done.map_err(|error| {
        HostCode::IsolationRefused.failure(format!("the filtering platform of Windows: {error}"))
    })
}

/// Our filters, each by its number and its name.
fn ours(transaction: &Transaction<'_>) -> io::Result<Vec<(u64, String)>> {
    let (mut all, mut ours) = (FilterEnumerator::new(transaction)?, Vec::new());
    while let Some(filter) = all.next() {
        let filter = filter?;
        if filter.provider() == Some(PROVIDER) {
            ours.push((filter.id(), filter.name().unwrap_or_default().to_string_lossy().into_owned()));
        }
    }
    Ok(ours)
}

fn has_sublayer(transaction: &Transaction<'_>) -> io::Result<bool> {
    let mut all = SubLayerEnumerator::new(transaction)?;
    while let Some(sublayer) = all.next() {
        if sublayer?.guid() == SUBLAYER {
            return Ok(true);
        }
    }
    Ok(false)
}

fn clear(transaction: &Transaction<'_>) -> io::Result<()> {
    ours(transaction)?.into_iter().try_for_each(|(id, _)| wfp::delete_filter(transaction, id))
}

fn add(transaction: &Transaction<'_>, filter: Filter) -> io::Result<()> {
    let layer = match (filter.direction, filter.v6) {
        (Direction::In, false) => Layer::AcceptV4,
        (Direction::In, true) => Layer::AcceptV6,
        (Direction::Out, false) => Layer::ConnectV4,
        (Direction::Out, true) => Layer::ConnectV6,
    };
    let (action, weight) =
        if filter.rule == Rule::Block { (ActionType::Block, 1) } else { (ActionType::Permit, 2) };
    let mut made = FilterBuilder::default()
        .name(filter.to_string())
        .action(action)
        .weight(FilterWeight::Exact(weight))
        .layer(layer)
        .sublayer(SUBLAYER)
        .provider(PROVIDER)
        .lifetime(FilterLifetime::Persistent);
    match filter.rule {
        Rule::Block => {}
        Rule::Loopback => made = made.condition(LoopbackConditionBuilder::new().build()),
        Rule::Dhcp { client, server } => {
            made = made.condition(ProtocolConditionBuilder::udp().build());
            made = made.condition(PortConditionBuilder::local().equal(client).build());
            made = made.condition(PortConditionBuilder::remote().equal(server).build());
        }
        Rule::NeighbourDiscovery(kind) => {
            made = made.condition(ProtocolConditionBuilder::icmpv6().build());
            made = made.condition(IcmpConditionBuilder::r#type().equal(kind).build());
        }
        Rule::Permit(address, port) => {
            let far = match address {
                IpAddr::V4(address) => IpAddressConditionBuilder::remote().host_v4(address),
                IpAddr::V6(address) => IpAddressConditionBuilder::remote().host_v6(address),
            };
            made = made.condition(far.build());
            if let Some(port) = port {
                made = made.condition(ProtocolConditionBuilder::tcp().build());
                made = made.condition(PortConditionBuilder::remote().equal(port).build());
            }
        }
    }
    made.add(transaction).map(drop)
}

/// Puts exactly these in place of whatever was ours. Provider and sublayer come and go together.
fn replace(transaction: &Transaction<'_>, filters: Vec<Filter>) -> io::Result<()> {
    clear(transaction)?;
    if !has_sublayer(transaction)? {
        ProviderBuilder::default().name("Lockkeeper").guid(PROVIDER).persistent().add(transaction)?;
        let sublayer =
            SubLayerBuilder::default().name("Lockkeeper isolation").guid(SUBLAYER).provider(PROVIDER);
        // Before every other sublayer, none of which can then let anything through for good.
        sublayer.weight(u16::MAX).persistent().add(transaction)?;
    }
    filters.into_iter().try_for_each(|filter| add(transaction, filter))
}

/// Puts it in force, in one transaction, and reads it back.
pub async fn raise(isolation: &Isolation, _scratch: &Path) -> Result<(), Failure> {
    let filters = filters::of(isolation);
    transact(true, |transaction| replace(transaction, filters)).await?;
    match standing(isolation).await? {
        IsolationState::Whole(_) => Ok(()),
        IsolationState::Absent => {
            Err(HostCode::IsolationReadBack.failure("no isolation rules are installed"))
        }
        IsolationState::Differs(how) => Err(HostCode::IsolationReadBack.failure(how)),
    }
}

/// Whether it could be put in force; changes nothing.
pub async fn check(isolation: &Isolation) -> Result<(), Failure> {
    let filters = filters::of(isolation);
    transact(false, |transaction| replace(transaction, filters)).await
}

/// Takes it away. Nothing to take is a success.
pub async fn lower() -> Result<(), Failure> {
    transact(true, |transaction| {
        clear(transaction)?;
        if has_sublayer(transaction)? {
            wfp::delete_sublayer(transaction, SUBLAYER)?;
            wfp::delete_provider(transaction, PROVIDER)?;
        }
        Ok(())
    })
    .await
}

/// Compares what is in force with what is wanted.
pub async fn standing(isolation: &Isolation) -> Result<IsolationState, Failure> {
    let found: BTreeSet<String> = transact(false, ours).await?.into_iter().map(|(_, name)| name).collect();
    if found.is_empty() {
        return Ok(IsolationState::Absent);
    }
    Ok(IsolationState::of(&filters::of(isolation).iter().map(ToString::to_string).collect(), &found, 0))
}
