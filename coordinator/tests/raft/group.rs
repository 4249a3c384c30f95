//! A group of real nodes: elects, commits, loses its leader, restarts, grows, hands over.

use super::bed::{Bed, PATIENCE, Way, steady, until};
use lockkeeper_coordinator::raft::{GroupStanding, RaftError, Tuning, limits};
use lockkeeper_core::ids::{LogIndex, NodeId};
use lockkeeper_proto::wire::raft::Term;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_killed_leader_is_replaced_and_nothing_committed_is_lost() {
    let mut bed = Bed::group(3).await;
    for number in 0..20 {
        bed.write(format!("before {number}").as_bytes()).await;
    }
    let leader = bed.leader().await;
    bed.kill(leader);
    let index = bed.write(b"after").await;

    bed.start(leader).await;
    let commands = bed.agree(index).await;
    assert_eq!(commands.len(), 21);
    assert_eq!(commands.last().unwrap(), b"after");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_group_that_was_killed_as_a_whole_goes_on_where_it_was() {
    let mut bed = Bed::group(3).await;
    let mut last = 0;
    for number in 0..50 {
        last = bed.write(format!("{number}").as_bytes()).await;
    }
    let term = bed.handle(bed.leader().await).status().borrow().term;
    for id in 1..=3 {
        bed.kill(NodeId(id));
    }
    for id in 1..=3 {
        bed.start(NodeId(id)).await;
    }
    let next = bed.write(b"again").await;
    assert!(next > last);
    let commands = bed.agree(next).await;
    let expected = (0..50).map(|number| format!("{number}").into_bytes()).chain([b"again".to_vec()]);
    assert_eq!(commands, expected.collect::<Vec<_>>());
    assert!(
        bed.handle(bed.leader().await).status().borrow().term > term,
        "a restarted leader is elected anew"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_reply_is_the_state_machines_and_only_the_leader_answers() {
    let bed = Bed::steady(3).await;
    let leader = bed.leader().await;
    let (index, reply) = bed.handle(leader).propose(b"hello".to_vec()).await.unwrap();
    assert_eq!(reply, format!("{index}:5").into_bytes());
    assert!(bed.handle(leader).linearizable_read().await.unwrap() >= index);
    assert!(
        bed.nodes[&leader].recorded.borrow().applied >= index,
        "a read shows what was committed before it"
    );

    let follower = NodeId(leader.0 % 3 + 1);
    let seen = until(bed.handle(follower), "knows the leader", |status| status.leader == Some(leader)).await;
    assert_eq!(seen.standing, GroupStanding::Follower);
    let expected = RaftError::NotLeader { leader: Some(Box::new((leader, bed.seat(leader)))) };
    assert_eq!(bed.handle(follower).propose(b"x".to_vec()).await.unwrap_err(), expected);
    assert_eq!(bed.handle(follower).linearizable_read().await.unwrap_err(), expected);
    let begun = Instant::now();
    let hears = async {
        while bed.handle(follower).leader_heard() <= Some(begun) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, hears).await.expect("a quiet leader is not heard");

    let bytes = limits::COMMAND_BYTES_MAX + 1;
    let refused = bed.handle(leader).propose(vec![0; bytes]).await.unwrap_err();
    assert_eq!(refused, RaftError::TooLarge { bytes });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn the_largest_command_reaches_everybody() {
    // An unoptimised build needs seconds of processor time for 16 MiB on three nodes, and each node has one thread
    // here; this is about sizes and not about elections.
    let bed = Bed::steady(3).await;
    // Asked once: it may take longer than the deadline, and is committed all the same.
    let answer = bed.handle(NodeId(1)).propose(vec![7; limits::COMMAND_BYTES_MAX]).await;
    assert!(matches!(answer, Ok(_) | Err(RaftError::Timeout { .. })), "found {answer:?}");
    for node in bed.nodes.values() {
        let mut recorded = node.recorded.clone();
        let seen = recorded.wait_for(|book| !book.commands.is_empty());
        let seen = tokio::time::timeout(PATIENCE, seen).await.expect("it never arrives").unwrap();
        assert_eq!(seen.commands[0].len(), limits::COMMAND_BYTES_MAX);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_learner_joins_when_the_log_is_gone_by_a_snapshot_of_some_megabytes() {
    let mut bed = Bed::new();
    bed.tuning = Tuning { snapshot_entries: 100, entries_kept: 10, ..steady() };
    bed.start(NodeId(1)).await;
    bed.form(1).await;
    let first = bed.handle(NodeId(1)).clone();
    for number in 0..250_u32 {
        let mut command = number.to_be_bytes().to_vec();
        command.resize(8 << 10, u8::try_from(number % 256).unwrap());
        first.propose(command).await.unwrap();
    }
    until(&first, "the log is purged", |status| status.purged >= Some(LogIndex(150))).await;

    bed.start(NodeId(2)).await;
    bed.admit(NodeId(1), NodeId(2)).await;
    bed.start(NodeId(3)).await;
    bed.admit(NodeId(1), NodeId(3)).await;
    until(bed.handle(NodeId(3)), "it came by a snapshot", |status| status.snapshot >= Some(LogIndex(150)))
        .await;

    let index = bed.write(b"after the join").await;
    let commands = bed.agree(index).await;
    assert_eq!(commands.len(), 251);

    // What came by snapshot is on disk: a restarted node has it without asking anybody.
    drop(first);
    bed.kill(NodeId(1));
    bed.kill(NodeId(2));
    bed.kill(NodeId(3));
    bed.start(NodeId(3)).await;
    assert!(bed.nodes[&NodeId(3)].recorded.borrow().commands.len() >= 150);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn leadership_is_handed_over_at_once_and_only_to_who_can_take_it() {
    let bed = Bed::steady(3).await;
    let leader = bed.leader().await;
    let to = NodeId(leader.0 % 3 + 1);
    bed.write(b"something").await;
    let term = bed.handle(leader).status().borrow().term;
    bed.handle(leader).transfer_leader(to).await.unwrap();
    // When it returns, the other leads: no lease had to run out, and one election was enough.
    let seen = bed.handle(leader).status().borrow().clone();
    assert_eq!((seen.leader, seen.term), (Some(to), Term(term.0 + 1)));
    let index = bed.write(b"after the hand-over").await;
    bed.agree(index).await;
    until(bed.handle(to), "it knows that it leads", |status| status.standing == GroupStanding::Leader).await;

    let nobody = bed.handle(to).transfer_leader(NodeId(9)).await.unwrap_err();
    assert_eq!(nobody, RaftError::NotThere { node: NodeId(9), needed: "a voter" });
    assert!(matches!(bed.handle(leader).transfer_leader(leader).await, Err(RaftError::NotLeader { .. })));

    // A silent successor is refused before anything is given up.
    let silent = NodeId(to.0 % 3 + 1);
    bed.valves.isolate(silent, (1..=3).map(NodeId), Way::Silent);
    let behind = bed.handle(to).transfer_leader(silent).await.unwrap_err();
    assert_eq!(behind, RaftError::Behind { node: silent });
    bed.handle(to).propose(b"still leading".to_vec()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_leader_that_is_asked_to_stop_hands_over_first() {
    let mut bed = Bed::steady(3).await;
    bed.write(b"one").await;
    let leader = bed.leader().await;
    // Who was silent for a moment is not asked, and on a busy machine that may be everybody.
    let fresh = limits::SUCCESSOR_SILENCE / 4;
    until(bed.handle(leader), "both answer", |status| status.successors(leader, fresh).len() == 2).await;
    bed.handle(leader).shutdown().await;
    let last =
        until(bed.handle(leader), "it has stopped", |status| status.standing == GroupStanding::Stopped).await;
    assert!(
        last.leader.is_some_and(|new| new != leader),
        "it saw its successor lead before it stopped: {last:#?}"
    );
    assert_eq!(bed.handle(leader).propose(b"x".to_vec()).await.unwrap_err(), RaftError::Stopping);
    bed.kill(leader);
    let index = bed.write(b"two").await;
    // The store was closed in order: it opens again and has everything.
    bed.start(leader).await;
    bed.agree(index).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn no_stream_of_a_leader_holds_the_server_of_a_node_that_stopped() {
    let mut bed = Bed::group(3).await;
    let index = bed.write(b"one").await;
    bed.agree(index).await;
    let follower = NodeId(bed.leader().await.0 % 3 + 1);
    bed.handle(follower).shutdown().await;
    let node = bed.nodes.get_mut(&follower).unwrap();
    tokio::time::timeout(PATIENCE, node.end_server()).await.expect("a connection stays open");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn voters_come_and_go_one_at_a_time() {
    let mut bed = Bed::steady(1).await;
    bed.write(b"alone").await;
    let first = bed.handle(NodeId(1)).clone();
    let unknown = first.set_voters(BTreeSet::from([NodeId(1), NodeId(2)])).await.unwrap_err();
    assert_eq!(unknown, RaftError::NotThere { node: NodeId(2), needed: "a learner" });

    bed.start(NodeId(2)).await;
    // The last one is to be elected in the end.
    bed.tuning = Tuning::default();
    bed.start(NodeId(3)).await;
    bed.admit(NodeId(1), NodeId(2)).await;
    bed.admit(NodeId(1), NodeId(3)).await;
    let vote = first.remove_learner(NodeId(2)).await.unwrap_err();
    assert_eq!(vote, RaftError::NotThere { node: NodeId(2), needed: "a learner" });

    first.set_voters(BTreeSet::from([NodeId(1), NodeId(3)])).await.unwrap();
    until(&first, "node 2 is a learner", |status| status.learners() == BTreeSet::from([NodeId(2)])).await;
    let index = bed.write(b"three hold it, two vote").await;
    bed.agree(index).await;
    first.remove_learner(NodeId(2)).await.unwrap();
    until(&first, "node 2 is gone for good", |status| {
        status.seat(NodeId(2)).is_none() && status.membership_committed && !status.changing_voters()
    })
    .await;

    // A leader may remove itself: it goes on until the others have it, and then hands over.
    first.set_voters(BTreeSet::from([NodeId(3)])).await.unwrap();
    until(bed.handle(NodeId(3)), "node 3 leads", |status| status.standing == GroupStanding::Leader).await;
    bed.handle(NodeId(3)).propose(b"the last one".to_vec()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_node_that_moved_is_found_at_its_new_address() {
    let mut bed = Bed::steady(3).await;
    let leader = bed.leader().await;
    let moved = NodeId(leader.0 % 3 + 1);
    bed.kill(moved);
    bed.move_away(moved);
    bed.start(moved).await;
    let seat = bed.seat(moved);
    bed.handle(leader).update_seat(moved, seat.clone()).await.unwrap();
    let index = bed.write(b"to the new address").await;
    bed.agree(index).await;
    until(bed.handle(moved), "it knows its new seat", |status| status.seat(moved) == Some(&seat)).await;
}
