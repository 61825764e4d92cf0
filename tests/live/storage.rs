//! A terminating PVC, with a real provisioner.

use crate::support::{
    ClusterObject, Namespace, codes, finding, plain_set, proves, row, run_suggestion, short,
};

#[test]
fn a_terminating_claim_is_reported_with_the_command_that_keeps_its_data() {
    let namespace = Namespace::new("terminating");
    namespace.apply(&plain_set("q", 1, ""));
    let report = namespace.until_ready("q", 1);
    // All other tests log in with a token.
    assert_eq!(
        namespace.report("q", &["--user", "certificate"])["head"]["ready"],
        1
    );
    let volume = row(&report, "q-0")["claims"][0]["volume"]
        .as_str()
        .expect("a volume")
        .to_owned();
    namespace
        .exec("q-0", &["sh", "-c", "echo precious > /data/file"])
        .ok();
    namespace
        .kubectl(&["delete", "pvc", "data-q-0", "--wait=false"])
        .ok();
    let report = namespace.until_found("q", "pvc-terminating");
    assert_eq!(row(&report, "q-0")["claims"][0]["phase"], "Terminating");
    assert_eq!(finding(&report, "pvc-terminating")["severity"], "critical");
    assert_eq!(
        row(&report, "q-0")["safe"]["answer"],
        "no",
        "{}",
        short(&report)
    );
    namespace.screen("q");

    let typed = run_suggestion(finding(&report, "pvc-terminating"));
    let _volume = ClusterObject::new("persistentvolume", &volume);
    namespace.kubectl(&["delete", "pod", "q-0", "--now"]).ok();
    let report = namespace.until("q", "a new PVC, and the old PV", |report| {
        report["head"]["ready"] == 1 && codes(report).contains(&"volume-released")
    });
    assert_eq!(
        finding(&report, "volume-released")["subject"],
        format!("persistentvolume/{volume}")
    );
    namespace.screen("q");
    proves(format!("`{typed}` keeps the data of a terminating PVC"));
}
