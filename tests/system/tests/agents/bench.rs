//! The benchmark's group of three can run a rollout, although its hosts do nothing.

use anyhow::{Result, ensure};
use lockkeeper_tests::bench::{planning, rollouts, trio::Trio};

#[tokio::test(flavor = "multi_thread")]
async fn the_coordination_benchmark_completes_its_rollouts() -> Result<()> {
    let (directory, mut text) = (tempfile::tempdir()?, String::new());
    let mut trio = Trio::start(directory.path(), |addresses| {
        text = planning::cluster_file(&["m1", "m2", "m3"].map(str::to_owned), addresses);
        text.clone()
    })
    .await?;
    let measured = rollouts::overhead(&mut trio, &text, 2).await?;
    ensure!(measured.rollouts.len() == 2 && measured.steps.len() > 20);
    trio.stop().await
}
