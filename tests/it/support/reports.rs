//! Sample reports.

use kubectl_stateful::analyze::facts::{
    Assessment, Head, OrphanedClaim, Owner, PdbSummary, PodState, Rollout, Row, RowClaim, Safe,
    ServiceSummary,
};
use kubectl_stateful::analyze::report::{MergedFinding, Report};
use kubectl_stateful::model::{
    Call, Change, Code, Command, Finding, Known, Lag, NodeName, Objection, PodName, Recognised,
    Request, Role, Rule, Sessions, Severity, Subject, SyncRule, SyncState, Verb,
};

const GI: u64 = 1 << 30;

/// A healthy PostgreSQL: a primary and two replicas, one PVC each.
pub(crate) fn healthy() -> Report {
    let rows = vec![
        Row {
            role: Known::Value(Role::Primary),
            lag: None,
            sync: None,
            sessions: sessions(3, 9, 0),
            position: Some("0/5A2D1F8".to_owned()),
            safe: Safe::No(vec![blocker(
                Rule::Primary,
                "primary: writes stop until another member is promoted",
                Some(Command::plugin(
                    &"shop".into(),
                    Request::Promote {
                        database: "db".into(),
                        to: None,
                    },
                )),
            )]),
            ..row("db", 0)
        },
        Row {
            lag: Some(lag(0, 0)),
            sessions: sessions(0, 4, 0),
            position: Some("0/5A2D1F8".to_owned()),
            ..row("db", 1)
        },
        Row {
            lag: Some(lag(18 << 20, 4000)),
            sessions: sessions(0, 0, 0),
            position: Some("0/48F0000".to_owned()),
            ..row("db", 2)
        },
    ];
    Report {
        head: head("db", "safe to stop: db-1 or db-2, one at a time"),
        rows,
        orphaned_claims: Vec::new(),
        findings: Vec::new(),
    }
}

/// The same StatefulSet after the node of its primary failed, with an orphaned PVC.
pub(crate) fn broken() -> Report {
    let mut report = healthy();
    let no_primary = || {
        blocker(
            Rule::NoPrimary,
            "there is no primary: this may be the newest copy",
            None,
        )
    };
    report.head.ready = Some(2);
    report.head.primaries = Known::Value(Vec::new());
    report.head.sessions = Known::unknown("not reported by db-0");
    report.head.service.resolved_names = Known::Value(2);
    report.head.pdbs = Known::Value(vec![pdb(0)]);
    report.head.verdict = Assessment {
        alarm: Some("NO PRIMARY".into()),
        safe_to_stop: "no pod is safe to stop".into(),
    };
    report.rows[0] = Row {
        state: PodState::Terminating,
        role: Known::unknown("no response within 5s"),
        sessions: Known::unknown("no response within 5s"),
        claims: vec![RowClaim {
            used_bytes: Known::unknown("no response within 5s from the kubelet of node-1"),
            ..claim("data-db-0")
        }],
        safe: Safe::No(vec![
            blocker(Rule::AlreadyDown, "it is already terminating", None),
            no_primary(),
        ]),
        position: None,
        timeline: None,
        dns: None,
        ..row("db", 0)
    };
    for (at, bytes) in [(1, 0), (2, 2 << 20)] {
        report.rows[at].lag = Some(Lag::new(
            Known::Value(bytes),
            Known::unknown("no primary to compare with"),
        ));
        report.rows[at].safe = Safe::No(vec![
            no_primary(),
            blocker(
                Rule::Pdb,
                "pdb/db allows no disruption (2 healthy, 2 required)",
                None,
            ),
        ]);
    }
    report.orphaned_claims = vec![OrphanedClaim {
        ordinal: 3,
        claim: claim("data-db-3"),
        node: Some(NodeName::from("node-2")),
        used_by: None,
    }];
    let node = Finding::new(
        Severity::Critical,
        Code::NodeNotReady,
        Subject::Node("node-1".into()),
        "has been NotReady for 5m",
    )
    .why("the data of db-0 is on a local volume of this node")
    .option(
        "fail over; the data loss is shown before you confirm",
        Command::plugin(&"shop".into(), Request::Failover("db".into())),
    )
    .option("bring the node back", None);
    let set = Subject::Set("db".into());
    let findings = [
        node.clone(),
        Finding::new(
            Severity::Warning,
            Code::ClaimsOrphaned,
            Subject::Claim("data-db-3".into()),
            "is orphaned",
        )
        .evidence("the StatefulSet has ordinals 0-2")
        .why("after a scale-up, db-3 would start with what is on it")
        .next(Command::change(
            &"shop".into(),
            Change::DeleteClaims(vec!["data-db-3".into()]),
        )),
        Finding::sentence(
            Severity::Note,
            Code::VolumesInOneZone,
            &set,
            "all volumes are in zone b",
        ),
        Finding {
            caused_by: vec![node.reference()],
            ..Finding::new(Severity::Critical, Code::NoPrimary, &set, "has no primary")
                .evidence("none of its 2 members accepts writes")
        },
    ];
    report.findings = findings.map(MergedFinding::from).into();
    report
}

/// A StatefulSet without a known engine, with three PVCs per ordinal, one of them unbound.
pub(crate) fn generic() -> Report {
    let claims = |pod: &str, phase: &str| {
        let logs = RowClaim {
            phase: phase.to_owned(),
            ..claim(&format!("logs-{pod}"))
        };
        vec![
            claim(&format!("data-{pod}")),
            logs,
            claim(&format!("meta-{pod}")),
        ]
    };
    let unknown = |claims| Row {
        role: Known::unknown("no engine to query"),
        lag: None,
        sync: None,
        sessions: Known::unknown("no engine to query"),
        timeline: None,
        position: None,
        claims,
        ..row("queue", 0)
    };
    let mut rows: Vec<Row> = [(0, "Bound"), (1, "Bound"), (2, "Pending")]
        .into_iter()
        .map(|(ordinal, phase)| {
            let named = row("queue", ordinal);
            let kept = unknown(claims(named.pod.as_str(), phase));
            Row {
                ordinal,
                pod: named.pod,
                node: named.node,
                zone: named.zone,
                dns: named.dns,
                ip: named.ip,
                ..kept
            }
        })
        .collect();
    for row in &mut rows {
        row.safe = Safe::Unknown(vec![blocker(
            Rule::RoleUnknown,
            "cluster role unknown (no engine to query)",
            None,
        )]);
    }
    rows[2].state =
        PodState::Pending("pod has unbound immediate PersistentVolumeClaims".to_owned());
    rows[2].node = None;
    rows[2].zone = None;
    rows[2].dns = None;
    let mut head = head(
        "queue",
        "unknown which pods are safe to stop: cluster role unknown (no engine to query)",
    );
    head.ready = Some(2);
    head.engine = recognised("generic", "generic", "no engine detected");
    head.version = Known::unknown("no engine to query");
    head.primaries = Known::unknown("no engine to query");
    head.sessions = Known::unknown("no engine to query");
    head.timeline = None;
    head.service.resolved_names = Known::Value(2);
    head.pdbs = Known::Value(Vec::new());
    head.pod_management = "Parallel".into();
    head.rollout = Rollout::InProgress { updated: 2 };
    Report {
        head,
        rows,
        orphaned_claims: Vec::new(),
        findings: Vec::new(),
    }
}

/// A StatefulSet scaled to 0, with its orphaned PVCs.
pub(crate) fn empty() -> Report {
    let mut report = healthy();
    report.head.replicas = 0;
    report.head.ready = Some(0);
    report.head.primaries = Known::Value(Vec::new());
    report.head.sessions = Known::unknown("no pod is running");
    report.head.version = Known::unknown("no pod is running");
    report.head.timeline = None;
    report.head.verdict.safe_to_stop = "scaled to 0".into();
    report.head.pdbs = Known::Value(Vec::new());
    report.rows = Vec::new();
    report.orphaned_claims = (0..2)
        .map(|ordinal| OrphanedClaim {
            ordinal,
            claim: claim(&format!("data-db-{ordinal}")),
            node: Some(NodeName(format!("node-{}", ordinal + 1))),
            used_by: None,
        })
        .collect();
    report
}

/// A database whose members do not respond to queries.
pub(crate) fn unresponsive() -> Report {
    let why = "no response within 5s";
    let mut report = healthy();
    report.head.version = Known::unknown(why);
    report.head.primaries = Known::unknown(why);
    report.head.sessions = Known::unknown(why);
    report.head.timeline = None;
    report.head.verdict.safe_to_stop =
        "unknown which pods are safe to stop: cluster role unknown (no response within 5s)".into();
    for row in &mut report.rows {
        row.role = Known::unknown(why);
        row.sessions = Known::unknown(why);
        row.lag = None;
        row.position = None;
        row.timeline = None;
        row.safe = Safe::Unknown(vec![blocker(
            Rule::RoleUnknown,
            "cluster role unknown (no response within 5s)",
            None,
        )]);
    }
    report
}

/// A StatefulSet with 12 replicas.
pub(crate) fn twelve() -> Report {
    let mut report = healthy();
    report.rows.extend((3..12).map(|ordinal| Row {
        lag: Some(lag(0, 0)),
        ..row("db", ordinal)
    }));
    report.head.replicas = 12;
    report.head.ready = Some(12);
    report.head.service.resolved_names = Known::Value(12);
    report.head.verdict.safe_to_stop = "safe to stop: db-1..db-11, one at a time".into();
    report
}

/// Names as long as Kubernetes allows.
pub(crate) fn long_names() -> Report {
    let name = "a-very-long-name-that-somebody-once-thought-to-be-a-good-name";
    let mut report = healthy();
    report.head.name = name.into();
    report.head.service.name = name.into();
    report.head.primaries = Known::Value(vec![PodName(format!("{name}-0"))]);
    report.head.verdict.safe_to_stop = format!("safe to stop: {name}-1 or {name}-2, one at a time");
    for row in &mut report.rows {
        row.pod = PodName(format!("{name}-{}", row.ordinal));
        row.node = Some(NodeName(format!(
            "ip-10-0-0-{}.eu-central-1.compute.internal",
            row.ordinal
        )));
        row.claims = vec![claim(&format!("data-{}", row.pod))];
    }
    report
}

/// Messages with control characters, escape sequences and wide characters.
pub(crate) fn hostile() -> Report {
    let mut report = healthy();
    report.rows[2].state = PodState::NotReady(
        "Readiness probe failed:\n\u{1b}[2J\u{1b}]0;owned\u{7} 😀\r\n".to_owned(),
    );
    report.head.ready = Some(2);
    let text = "db-1 は応答しませんデータベースシステムは起動処理中ですしばらくしてからもう一度試してください致命的エラー 🐘🔥 and \
                \u{202e}desrever\u{202c}, then\u{200b}nothing";
    let finding = Finding::sentence(
        Severity::Warning,
        Code::ProbeFailed,
        Subject::Pod("db-1".into()),
        text,
    )
    .why("\u{1b}[31mred\u{1b}[0m \u{9b}2J")
    .next(Command::from(Call::Read(
        Verb::Logs,
        "db-1 -n shop\u{1b}[A".to_owned(),
    )));
    report.findings = vec![finding.into()];
    report
}

/// A row of a healthy replica.
pub(crate) fn row(set: &str, ordinal: u32) -> Row {
    let pod = format!("{set}-{ordinal}");
    Row {
        ordinal,
        wanted: true,
        pdbs: Vec::new(),
        pod: PodName(pod.clone()),
        state: PodState::Ready,
        role: Known::Value(Role::Replica),
        shown_as: None,
        share: None,
        sync: Some(SyncState::Async),
        lag: None,
        sessions: sessions(0, 0, 0),
        claims: vec![claim(&format!("data-{pod}"))],
        node: Some(NodeName(format!("node-{}", ordinal % 3 + 1))),
        zone: Some(["a", "b", "c"][ordinal as usize % 3].to_owned()),
        revision: Some(format!("{set}-6d5f8b7c9")),
        restarts: Some(0),
        ip: Some(format!("10.42.{}.{}", ordinal % 3, ordinal + 10)),
        dns: Some(format!("{pod}.{set}.shop.svc")),
        position: None,
        timeline: Some(4),
        safe: Safe::Yes,
        objections: Vec::new(),
    }
}

/// A bound PVC.
pub(crate) fn claim(name: &str) -> RowClaim {
    RowClaim {
        name: name.into(),
        phase: "Bound".to_owned(),
        volume: Some("pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11".into()),
        size_bytes: Some(20 * GI),
        used_bytes: Known::Value(24 * GI / 10),
        file_system_bytes: Some(20 * GI),
        class: Some("fast-local".to_owned()),
        access_modes: "RWO".to_owned(),
        reclaim_policy: Some("Delete".to_owned()),
    }
}

pub(crate) fn blocker(rule: Rule, why: &str, next: Option<Command>) -> Objection {
    Objection {
        next: next.map(Box::new),
        ..rule.transient(why)
    }
}

fn lag(bytes: u64, delay_ms: u64) -> Lag {
    Lag::new(Known::Value(bytes), Known::Value(delay_ms))
}

fn sessions(active: u32, idle: u32, idle_in_transaction: u32) -> Known<Sessions> {
    Known::Value(Sessions {
        active,
        idle,
        idle_in_transaction,
        unclassified: 0,
    })
}

fn pdb(allowed: i32) -> PdbSummary {
    PdbSummary {
        name: "db".to_owned(),
        disruptions_allowed: allowed,
        rule: "maxUnavailable 1".to_owned(),
    }
}

fn recognised(engine: &str, title: &str, by: &str) -> Recognised {
    Recognised {
        engine: engine.to_owned(),
        title: title.to_owned(),
        by: by.to_owned(),
        is_by_ports: false,
    }
}

/// The head of a healthy StatefulSet with 3 replicas.
pub(crate) fn head(name: &str, verdict: &str) -> Head {
    Head {
        poolers: Vec::new(),
        namespace: "shop".into(),
        name: name.into(),
        uid: "6f0c1d9e".into(),
        replicas: 3,
        ready: Some(3),
        unchecked: Vec::new(),
        database: None,
        first_ordinal: 0,
        pod_management: "OrderedReady".to_owned(),
        update_strategy: "RollingUpdate".to_owned(),
        partition: None,
        max_unavailable: None,
        when_deleted: "Retain".to_owned(),
        when_scaled: "Retain".to_owned(),
        rollout: Rollout::Complete,
        update_revision: format!("{name}-6d5f8b7c9"),
        owner: None,
        engine: recognised("postgres", "PostgreSQL", "image postgres:15"),
        version: Known::Value("15.18".to_owned()),
        primaries: Known::Value(vec![PodName(format!("{name}-0"))]),
        cluster: None,
        timeline: Some(4),
        sync: None,
        sessions: sessions(3, 13, 0),
        service: ServiceSummary {
            name: name.to_owned(),
            resolved_names: Known::Value(3),
        },
        classes: vec!["fast-local".to_owned()],
        pinned_to_nodes: Known::Value(true),
        pdbs: Known::Value(vec![pdb(1)]),
        automatic_failover: None,
        verdict: Assessment {
            alarm: None,
            safe_to_stop: verdict.to_owned(),
        },
    }
}

/// A StatefulSet during a scale-down and a partial rollout, managed by an operator.
pub(crate) fn busy() -> Report {
    let mut report = healthy();
    report.head.sync = Some(SyncRule {
        setting: "ANY 1 (db_1, db_2)".to_owned(),
        wanted: 1,
        confirming: Known::Value(2),
    });
    report.head.sessions = sessions(3, 13, 1);
    report.head.rollout = Rollout::Partitioned {
        updated: 1,
        partition: 2,
    };
    report.head.partition = Some(2);
    report.head.max_unavailable = Some("50%".to_owned());
    report.head.when_scaled = "Delete".into();
    report.head.owner = Some(Owner {
        title: "Zalando postgres-operator".to_owned(),
        by: "label application=spilo".to_owned(),
        instead: Some("numberOfInstances of postgresql/db".to_owned()),
        reverts: true,
        ..Owner::default()
    });
    report.rows.push(Row {
        wanted: false,
        lag: Some(lag(300, 40)),
        ..row("db", 3)
    });
    report.rows[0].sessions = sessions(3, 9, 1);
    for row in &mut report.rows {
        row.sync = (row.role == Known::Value(Role::Replica)).then_some(SyncState::Quorum);
        row.claims[0].file_system_bytes = Some(97 * GI);
    }
    report
}

/// Every report of this file.
pub(crate) fn all() -> Vec<Report> {
    vec![
        healthy(),
        broken(),
        generic(),
        empty(),
        unresponsive(),
        twelve(),
        long_names(),
        hostile(),
        busy(),
    ]
}
