//! What is made of the looks at hosts.

use super::*;

#[test]
fn who_was_upgraded_since_it_was_heard_is_found() {
    let member = |name: &str| MemberName::new(name).unwrap();
    let look =
        |version: &str| Ok(HostFacts { version: Some(Ok(version.to_owned())), ..HostFacts::default() });
    let heard = |version: &str| Sighting { app_version: Some(version.to_owned()), ..Sighting::default() };
    let looks = [
        (member("n1"), look("2.0")),
        (member("n2"), look("1.0")),
        (member("n3"), look("1.0")),
        (member("n4"), Err("no answer".to_owned())),
    ];
    let told = ["n1", "n2", "n4"].map(|name| (member(name), heard("1.0")));
    let found = changed(&looks.into(), &told.into());
    assert_eq!(
        found,
        [("n1", "2.0"), ("n3", "1.0")].map(|(name, now)| (member(name), now.to_owned())).into()
    );
}
