//! Complete screens of one StatefulSet.

use kubectl_stateful::analyze::report::Report;
use kubectl_stateful::phrase::Flags;
use kubectl_stateful::view::list::{self, Line, Namespaces};
use kubectl_stateful::view::{Layout, Screen, Width, status, text};

use crate::support::reports;

const AT_80: Screen = Screen {
    width: Some(80),
    height: None,
    colour: false,
    unicode: true,
    flags: Flags::NONE,
    elided: None,
};
const AT_160: Screen = Screen {
    width: Some(160),
    height: None,
    colour: false,
    unicode: true,
    flags: Flags::NONE,
    elided: None,
};
const WIDE: Layout = Layout {
    width: Width::Wide,
    no_headers: false,
};
const NO_HEADERS: Layout = Layout {
    width: Width::Default,
    no_headers: true,
};

fn screen(report: &Report, screen: &Screen) -> String {
    status::render(std::slice::from_ref(report), Layout::default(), screen)
}

/// Makes escape codes visible.
fn visible(text: &str) -> String {
    text.replace('\u{1b}', "^")
}

#[test]
fn a_healthy_database_at_80_columns() {
    insta::assert_snapshot!(screen(&reports::healthy(), &AT_80), @"
    statefulset/db in shop: healthy, 3/3 ready
      safe to stop: db-1 or db-2, one at a time
      engine    PostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 3/3 names resolve
      sessions  16 open, 3 active
      rollout   revision 6d5f8b7c9 complete; pdb/db allows 1 disruption

    POD    READY   ROLE      LAG       SESSIONS   PVC         USED   NODE     SAFE
    db-0   yes     primary   -         12 (3)     data-db-0   12%    node-1   no (1)
    db-1   yes     replica   0B 0s     4 (0)      data-db-1   12%    node-2   yes
    db-2   yes     replica   18Mi 4s   0 (0)      data-db-2   12%    node-3   yes

    (1) primary: writes stop until another member is promoted
    ");
}

#[test]
fn a_healthy_database_at_160_columns() {
    insta::assert_snapshot!(screen(&reports::healthy(), &AT_160), @"
    statefulset/db in shop: healthy, 3/3 ready; safe to stop: db-1 or db-2, one at a time
      engine    PostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 3/3 names resolve
      sessions  16 open, 3 active
      rollout   revision 6d5f8b7c9 complete; pdb/db allows 1 disruption

    POD    READY   ROLE      LAG       SESSIONS   PVC         USED   SIZE   NODE     ZONE   PV                                         SAFE
    db-0   yes     primary   -         12 (3)     data-db-0   12%    20Gi   node-1   a      pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   no (1)
    db-1   yes     replica   0B 0s     4 (0)      data-db-1   12%    20Gi   node-2   b      pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   yes
    db-2   yes     replica   18Mi 4s   0 (0)      data-db-2   12%    20Gi   node-3   c      pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   yes

    (1) primary: writes stop until another member is promoted
    ");
}

#[test]
fn a_healthy_database_in_colour() {
    let coloured = Screen {
        colour: true,
        ..AT_80
    };
    insta::assert_snapshot!(visible(&screen(&reports::healthy(), &coloured)), @"
    ^[1mstatefulset/db in shop: healthy, 3/3 ready^[0m
      ^[1msafe to stop: db-1 or db-2, one at a time^[0m
    ^[2m  engine    ^[0mPostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
    ^[2m  storage   ^[0mfast-local, pinned to nodes; PVCs kept on scale-down and deletion
    ^[2m  network   ^[0mordinals 0-2, service/db: 3/3 names resolve
    ^[2m  sessions  ^[0m16 open, 3 active
    ^[2m  rollout   ^[0mrevision 6d5f8b7c9 complete; pdb/db allows 1 disruption

    ^[2mPOD^[0m    ^[2mREADY^[0m   ^[2mROLE^[0m      ^[2mLAG^[0m       ^[2mSESSIONS^[0m   ^[2mPVC^[0m         ^[2mUSED^[0m   ^[2mNODE^[0m     ^[2mSAFE^[0m
    db-0   yes     primary   ^[2m-^[0m         12 (3)     data-db-0   12%    node-1   ^[38;5;136mno (1)^[0m
    db-1   yes     replica   0B 0s     4 (0)      data-db-1   12%    node-2   ^[38;5;28myes^[0m
    db-2   yes     replica   18Mi 4s   0 (0)      data-db-2   12%    node-3   ^[38;5;28myes^[0m

    ^[2m(1) ^[0mprimary: writes stop until another member is promoted
    ");
}

#[test]
fn a_healthy_database_through_a_pipe() {
    insta::assert_snapshot!(screen(&reports::healthy(), &Screen::PLAIN), @"
    statefulset/db in shop: healthy, 3/3 ready; safe to stop: db-1 or db-2, one at a time
      engine    PostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 3/3 names resolve
      sessions  16 open, 3 active
      rollout   revision 6d5f8b7c9 complete; pdb/db allows 1 disruption

    POD    READY   ROLE      LAG       SESSIONS   PVC         USED   SIZE   NODE     ZONE   SAFE
    db-0   yes     primary   -         12 (3)     data-db-0   12%    20Gi   node-1   a      no (1)
    db-1   yes     replica   0B 0s     4 (0)      data-db-1   12%    20Gi   node-2   b      yes
    db-2   yes     replica   18Mi 4s   0 (0)      data-db-2   12%    20Gi   node-3   c      yes

    (1) primary: writes stop until another member is promoted
    ");
}

#[test]
fn a_healthy_database_with_everything() {
    insta::assert_snapshot!(status::render(&[reports::healthy()], WIDE, &AT_80), @"
    statefulset/db in shop: healthy, 3/3 ready
      safe to stop: db-1 or db-2, one at a time
      engine    PostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 3/3 names resolve
      sessions  16 open, 3 active
      rollout   revision 6d5f8b7c9 complete; pdb/db allows 1 disruption

    POD    READY   ROLE      LAG       POSITION    TIMELINE   SESSIONS   PVC         CLASS        ACCESS   RECLAIM   USED          SIZE   PV                                         NODE     ZONE   IP           DNS                REVISION       RESTARTS   SAFE
    db-0   yes     primary   -         0/5A2D1F8   4          12 (3)     data-db-0   fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-1   a      10.42.0.10   db-0.db.shop.svc   db-6d5f8b7c9   0          no (1)
    db-1   yes     replica   0B 0s     0/5A2D1F8   4          4 (0)      data-db-1   fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-2   b      10.42.1.11   db-1.db.shop.svc   db-6d5f8b7c9   0          yes
    db-2   yes     replica   18Mi 4s   0/48F0000   4          0 (0)      data-db-2   fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-3   c      10.42.2.12   db-2.db.shop.svc   db-6d5f8b7c9   0          yes

    (1) primary: writes stop until another member is promoted
        kubectl stateful promote db -n shop
    ");
}

#[test]
fn a_broken_database_at_80_columns() {
    insta::assert_snapshot!(screen(&reports::broken(), &AT_80), @"
    statefulset/db in shop: 2/3 ready; NO PRIMARY; node/node-1 has been NotReady for
      5m
      engine    PostgreSQL 15.18 (image postgres:15), timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 2/3 names resolve
      sessions  unknown: not reported by db-0
      rollout   revision 6d5f8b7c9 up to date; pdb/db allows no disruption
      pods      no pod is safe to stop

    POD   READY        ROLE     LAG      SESSIONS  PVC        NODE    SAFE
    db-0  terminating  unknown  unknown  unknown   data-db-0  node-1  no (1,2)
    db-1  yes          replica  0B       4 (0)     data-db-1  node-2  no (2,3)
    db-2  yes          replica  2Mi      0 (0)     data-db-2  node-3  no (2,3)

    (1) it is already terminating
    (2) there is no primary: this may be the newest copy
    (3) pdb/db allows no disruption (2 healthy, 2 required)

    ORPHANED PVC   USED   SIZE   NODE     PV
    data-db-3      12%    20Gi   node-2   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11

    NOTE  all volumes are in zone b

    CRITICAL  node/node-1 has been NotReady for 5m
              the data of db-0 is on a local volume of this node
              leads to: statefulset/db has no primary
              - fail over; the data loss is shown before you confirm
                kubectl stateful promote db --failover -n shop
              - bring the node back

    WARNING   pvc/data-db-3 is orphaned: the StatefulSet has ordinals 0-2
              after a scale-up, db-3 would start with what is on it
              kubectl delete pvc data-db-3 -n shop
    ");
}

#[test]
fn a_broken_database_in_colour() {
    let coloured = Screen {
        colour: true,
        ..AT_80
    };
    insta::assert_snapshot!(visible(&screen(&reports::broken(), &coloured)), @"
    ^[1mstatefulset/db in shop: 2/3 ready; NO PRIMARY; node/node-1 has been NotReady for^[0m
      ^[1m5m^[0m
    ^[2m  engine    ^[0mPostgreSQL 15.18 (image postgres:15), timeline 4
    ^[2m  storage   ^[0mfast-local, pinned to nodes; PVCs kept on scale-down and deletion
    ^[2m  network   ^[0mordinals 0-2, service/db: 2/3 names resolve
    ^[2m  sessions  ^[0munknown: not reported by db-0
    ^[2m  rollout   ^[0mrevision 6d5f8b7c9 up to date; pdb/db allows no disruption
    ^[2m  pods      ^[0mno pod is safe to stop

    ^[2mPOD^[0m   ^[2mREADY^[0m        ^[2mROLE^[0m     ^[2mLAG^[0m      ^[2mSESSIONS^[0m  ^[2mPVC^[0m        ^[2mNODE^[0m    ^[2mSAFE^[0m
    db-0  ^[31mterminating^[0m  ^[38;5;136munknown^[0m  ^[2munknown^[0m  ^[2munknown^[0m   data-db-0  node-1  ^[38;5;136mno (1,2)^[0m
    db-1  yes          replica  0B       4 (0)     data-db-1  node-2  ^[38;5;136mno (2,3)^[0m
    db-2  yes          replica  2Mi      0 (0)     data-db-2  node-3  ^[38;5;136mno (2,3)^[0m

    ^[2m(1) ^[0mit is already terminating
    ^[2m(2) ^[0mthere is no primary: this may be the newest copy
    ^[2m(3) ^[0mpdb/db allows no disruption (2 healthy, 2 required)

    ^[2mORPHANED PVC^[0m   ^[2mUSED^[0m   ^[2mSIZE^[0m   ^[2mNODE^[0m     ^[2mPV^[0m
    data-db-3      12%    20Gi   node-2   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11

    ^[2mNOTE  ^[0mall volumes are in zone b

    ^[1m^[31mCRITICAL  ^[0mnode/node-1 has been NotReady for 5m
    ^[2m          ^[0m^[2mthe data of db-0 is on a local volume of this node^[0m
    ^[2m          leads to: ^[0m^[2mstatefulset/db has no primary^[0m
              - fail over; the data loss is shown before you confirm
                ^[38;5;32mkubectl stateful promote db --failover -n shop^[0m
              - bring the node back

    ^[38;5;136mWARNING   ^[0mpvc/data-db-3 is orphaned: the StatefulSet has ordinals 0-2
    ^[2m          ^[0m^[2mafter a scale-up, db-3 would start with what is on it^[0m
              ^[38;5;32mkubectl delete pvc data-db-3 -n shop^[0m
    ");
}

#[test]
fn a_broken_database_with_everything() {
    insta::assert_snapshot!(status::render(&[reports::broken()], WIDE, &AT_160), @"
    statefulset/db in shop: 2/3 ready; NO PRIMARY; node/node-1 has been NotReady for 5m
      engine    PostgreSQL 15.18 (image postgres:15), timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 2/3 names resolve
      sessions  unknown: not reported by db-0
      rollout   revision 6d5f8b7c9 up to date; pdb/db allows no disruption
      pods      no pod is safe to stop

    POD    READY         ROLE      LAG       POSITION    TIMELINE   SESSIONS   PVC         CLASS        ACCESS   RECLAIM   USED          SIZE   PV                                         NODE     ZONE   IP           DNS                REVISION       RESTARTS   SAFE
    db-0   terminating   unknown   unknown   -           -          unknown    data-db-0   fast-local   RWO      Delete    unknown       20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-1   a      10.42.0.10   -                  db-6d5f8b7c9   0          no (1,2)
    db-1   yes           replica   0B        0/5A2D1F8   4          4 (0)      data-db-1   fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-2   b      10.42.1.11   db-1.db.shop.svc   db-6d5f8b7c9   0          no (2,3)
    db-2   yes           replica   2Mi       0/48F0000   4          0 (0)      data-db-2   fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-3   c      10.42.2.12   db-2.db.shop.svc   db-6d5f8b7c9   0          no (2,3)

    (1) it is already terminating
    (2) there is no primary: this may be the newest copy
    (3) pdb/db allows no disruption (2 healthy, 2 required)

    ORPHANED PVC   USED   SIZE   NODE     CLASS        ACCESS   RECLAIM   PV
    data-db-3      12%    20Gi   node-2   fast-local   RWO      Delete    pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11

    NOTE  all volumes are in zone b [volumes-in-one-zone]

    CRITICAL  node/node-1 has been NotReady for 5m [node-not-ready]
              the data of db-0 is on a local volume of this node
              leads to: statefulset/db has no primary: none of its 2 members accepts writes [no-primary]
              - fail over; the data loss is shown before you confirm
                kubectl stateful promote db --failover -n shop
              - bring the node back

    WARNING   pvc/data-db-3 is orphaned: the StatefulSet has ordinals 0-2 [pvc-orphaned]
              after a scale-up, db-3 would start with what is on it
              kubectl delete pvc data-db-3 -n shop
    ");
}

#[test]
fn a_broken_database_for_scripts() {
    insta::assert_snapshot!(status::render(&[reports::broken()], NO_HEADERS, &AT_80), @"
    db-0   terminating   unknown   -   unknown   unknown   data-db-0   unknown   20Gi   node-1   a   no
    db-1   yes           replica   -   0B        4 (0)     data-db-1   12%       20Gi   node-2   b   no
    db-2   yes           replica   -   2Mi       0 (0)     data-db-2   12%       20Gi   node-3   c   no
    ");
}

#[test]
fn several_pvcs_and_no_engine_at_80_columns() {
    insta::assert_snapshot!(screen(&reports::generic(), &AT_80), @"
    statefulset/queue in shop: 2/3 ready; unknown which pods are safe to stop:
      cluster role unknown (no engine to query)
      engine    generic (no engine detected): roles, lag and sessions are unknown
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2 (Parallel), service/queue: 2/3 names resolve
      rollout   revision 6d5f8b7c9 2 of 3 updated; no PDB

    POD       READY         PVC                         USED   NODE     SAFE
    queue-0   yes           data-queue-0 +2             12%    node-1   unknown (1)
    queue-1   yes           data-queue-1 +2             12%    node-2   unknown (1)
    queue-2   pending (2)   logs-queue-2 (Pending) +2   12%    -        unknown (1)

    (1) cluster role unknown (no engine to query)
    (2) pod has unbound immediate PersistentVolumeClaims
    ");
}

#[test]
fn several_pvcs_and_no_engine_with_everything() {
    insta::assert_snapshot!(status::render(&[reports::generic()], WIDE, &AT_80), @"
    statefulset/queue in shop: 2/3 ready; unknown which pods are safe to stop:
      cluster role unknown (no engine to query)
      engine    generic (no engine detected): roles, lag and sessions are unknown
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2 (Parallel), service/queue: 2/3 names resolve
      rollout   revision 6d5f8b7c9 2 of 3 updated; no PDB

    POD       READY         PVC                      CLASS        ACCESS   RECLAIM   USED          SIZE   PV                                         NODE     ZONE   IP           DNS                      REVISION          RESTARTS   SAFE
    queue-0   yes           data-queue-0             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-1   a      10.42.0.10   queue-0.queue.shop.svc   queue-6d5f8b7c9   0          unknown (1)
                            logs-queue-0             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11
                            meta-queue-0             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11
    queue-1   yes           data-queue-1             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   node-2   b      10.42.1.11   queue-1.queue.shop.svc   queue-6d5f8b7c9   0          unknown (1)
                            logs-queue-1             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11
                            meta-queue-1             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11
    queue-2   pending (2)   data-queue-2             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11   -        -      10.42.2.12   -                        queue-6d5f8b7c9   0          unknown (1)
                            logs-queue-2 (Pending)   fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11
                            meta-queue-2             fast-local   RWO      Delete    2.3Gi (12%)   20Gi   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11

    (1) cluster role unknown (no engine to query)
    (2) pod has unbound immediate PersistentVolumeClaims
    ");
}

#[test]
fn a_statefulset_scaled_to_0() {
    insta::assert_snapshot!(screen(&reports::empty(), &AT_80), @"
    statefulset/db in shop: scaled to 0
      engine    PostgreSQL (image postgres:15)
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   no ordinals, service/db

    ORPHANED PVC   USED   SIZE   NODE     PV
    data-db-0      12%    20Gi   node-1   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11
    data-db-1      12%    20Gi   node-2   pvc-93651c5a-7b1e-4f5e-9a43-2f1d1c0c7a11
    ");
}

#[test]
fn a_database_that_does_not_respond() {
    insta::assert_snapshot!(screen(&reports::unresponsive(), &AT_80), @"
    statefulset/db in shop: 3/3 ready; unknown which pods are safe to stop: cluster
      role unknown (no response within 5s)
      engine    PostgreSQL (image postgres:15), roles unknown: no response within 5s
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 3/3 names resolve
      rollout   revision 6d5f8b7c9 complete; pdb/db allows 1 disruption

    POD    READY   ROLE      PVC         USED   SIZE   NODE     ZONE   SAFE
    db-0   yes     unknown   data-db-0   12%    20Gi   node-1   a      unknown (1)
    db-1   yes     unknown   data-db-1   12%    20Gi   node-2   b      unknown (1)
    db-2   yes     unknown   data-db-2   12%    20Gi   node-3   c      unknown (1)

    (1) cluster role unknown (no response within 5s)
    ");
}

#[test]
fn a_statefulset_during_a_scale_down_and_a_rollout() {
    insta::assert_snapshot!(screen(&reports::busy(), &AT_80), @"
    statefulset/db in shop: healthy, 3/3 ready
      safe to stop: db-1 or db-2, one at a time
      engine    PostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
      commits   wait for 1 synchronous replica; 2 available
      storage   fast-local, pinned to nodes; PVCs are DELETED on scale-down, kept
                when the StatefulSet is deleted
      network   ordinals 0-2, service/db: 3/3 names resolve
      sessions  17 open, 3 active, 1 idle in transaction
      rollout   revision 6d5f8b7c9 1 of 3 updated, stops at partition 2,
                maxUnavailable 50%; pdb/db allows 1 disruption
      managed   by Zalando postgres-operator (label application=spilo), which
                reverts changes; to scale it, change numberOfInstances of
                postgresql/db

    POD   READY              ROLE            LAG        PVC        NODE    SAFE
    db-0  yes                primary         -          data-db-0  node-1  no (1)
    db-1  yes                quorum replica  0B 0s      data-db-1  node-2  yes
    db-2  yes                quorum replica  18Mi 4s    data-db-2  node-3  yes
    db-3  yes, out of range  quorum replica  300B 0.1s  data-db-3  node-1  yes

    (1) primary: writes stop until another member is promoted
    ");
}

#[test]
fn twelve_ordinals_stay_in_order() {
    insta::assert_snapshot!(screen(&reports::twelve(), &AT_80), @"
    statefulset/db in shop: healthy, 12/12 ready
      safe to stop: db-1..db-11, one at a time
      engine    PostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-11, service/db: 12/12 names resolve
      sessions  16 open, 3 active
      rollout   revision 6d5f8b7c9 complete; pdb/db allows 1 disruption

    POD    READY  ROLE     LAG      SESSIONS  PVC         USED  NODE    SAFE
    db-0   yes    primary  -        12 (3)    data-db-0   12%   node-1  no (1)
    db-1   yes    replica  0B 0s    4 (0)     data-db-1   12%   node-2  yes
    db-2   yes    replica  18Mi 4s  0 (0)     data-db-2   12%   node-3  yes
    db-3   yes    replica  0B 0s    0 (0)     data-db-3   12%   node-1  yes
    db-4   yes    replica  0B 0s    0 (0)     data-db-4   12%   node-2  yes
    db-5   yes    replica  0B 0s    0 (0)     data-db-5   12%   node-3  yes
    db-6   yes    replica  0B 0s    0 (0)     data-db-6   12%   node-1  yes
    db-7   yes    replica  0B 0s    0 (0)     data-db-7   12%   node-2  yes
    db-8   yes    replica  0B 0s    0 (0)     data-db-8   12%   node-3  yes
    db-9   yes    replica  0B 0s    0 (0)     data-db-9   12%   node-1  yes
    db-10  yes    replica  0B 0s    0 (0)     data-db-10  12%   node-2  yes
    db-11  yes    replica  0B 0s    0 (0)     data-db-11  12%   node-3  yes

    (1) primary: writes stop until another member is promoted
    ");
}

#[test]
fn long_names_are_abbreviated_before_the_role_is_left_out() {
    insta::assert_snapshot!(screen(&reports::long_names(), &AT_80), @"
    statefulset/a-very-long-name-that-somebody-once-thought-to-be-a-good-name in
      shop: healthy, 3/3 ready
      safe to stop: a-very-long-name-that-somebody-once-thought-to-be-a-good-name-1
      or a-very-long-name-that-somebody-once-thought-to-be-a-good-name-2, one at a
      time
      engine    PostgreSQL 15.18 (image postgres:15), primary
                a-very-long-name-that-somebody-once-thought-to-be-a-good-name-0,
                timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2,
                service/a-very-long-name-that-somebody-once-thought-to-be-a-good-name:
                3/3 names resolve
      sessions  16 open, 3 active
      rollout   revision db-6d5f8b7c9 complete; pdb/db allows 1 disruption

    POD                                READY   ROLE      LAG       SAFE
    …nce-thought-to-be-a-good-name-0   yes     primary   -         no (1)
    …nce-thought-to-be-a-good-name-1   yes     replica   0B 0s     yes
    …nce-thought-to-be-a-good-name-2   yes     replica   18Mi 4s   yes

    (1) primary: writes stop until another member is promoted
    ");
}

#[test]
fn text_from_the_cluster_cannot_control_the_terminal() {
    insta::assert_snapshot!(screen(&reports::hostile(), &AT_80), @r"
    statefulset/db in shop: 2/3 ready; db-1 は応答しませんデータベースシステムは起動
      処理中ですしばらくしてからもう一度試してください致命的エラー 🐘🔥 and
      \u{202e}desrever\u{202c}, then\u{200b}nothing
      engine    PostgreSQL 15.18 (image postgres:15), primary db-0, timeline 4
      storage   fast-local, pinned to nodes; PVCs kept on scale-down and deletion
      network   ordinals 0-2, service/db: 3/3 names resolve
      sessions  16 open, 3 active
      rollout   revision 6d5f8b7c9 up to date; pdb/db allows 1 disruption
      pods      safe to stop: db-1 or db-2, one at a time

    POD   READY   ROLE     LAG      SESSIONS  PVC        USED  NODE    SAFE
    db-0  yes     primary  -        12 (3)    data-db-0  12%   node-1  no (1)
    db-1  yes     replica  0B 0s    4 (0)     data-db-1  12%   node-2  yes
    db-2  no (2)  replica  18Mi 4s  0 (0)     data-db-2  12%   node-3  yes

    (1) primary: writes stop until another member is promoted
    (2) Readiness probe failed: \u{1b}[2J\u{1b}]0;owned\u{7} 😀

    WARNING  db-1 は応答しませんデータベースシステムは起動処理中ですしばらくしてから
             もう一度試してください致命的エラー 🐘🔥 and \u{202e}desrever\u{202c},
             then\u{200b}nothing
             \u{1b}[31mred\u{1b}[0m \u{9b}2J
             kubectl logs db-1 -n shop\u{1b}[A
    ");
}

#[test]
fn no_line_is_wider_than_the_terminal() {
    for (width, report) in [80, 100, 160].into_iter().flat_map(|width| {
        reports::all()
            .into_iter()
            .map(move |report| (width, report))
    }) {
        let text = screen(
            &report,
            &Screen {
                width: Some(width),
                ..AT_80
            },
        );
        for line in text.lines().filter(|line| !is_unbreakable(line)) {
            assert!(
                text::width(line) <= width,
                "{} columns: {line}",
                text::width(line)
            );
        }
        let lines = [Line::of(&report)];
        let text = list::render(
            &lines,
            Namespaces::Hidden,
            Layout::default(),
            &Screen {
                width: Some(width),
                ..AT_80
            },
        );
        for line in text.lines() {
            assert!(
                text::width(line) <= width,
                "{} columns: {line}",
                text::width(line)
            );
        }
    }
}

/// Whether a line may exceed the width: commands and single words are not wrapped.
fn is_unbreakable(line: &str) -> bool {
    ["kubectl ", "`"]
        .iter()
        .any(|start| line.trim_start().starts_with(start))
        || !line.trim_start().contains(' ')
}

#[test]
fn colours_do_not_change_the_text() {
    for report in reports::all() {
        let coloured = screen(
            &report,
            &Screen {
                colour: true,
                ..AT_80
            },
        );
        assert_eq!(
            anstream::adapter::strip_str(&coloured).to_string(),
            screen(&report, &AT_80)
        );
    }
}

#[test]
fn lines_have_no_trailing_blanks() {
    for report in reports::all() {
        for text in [
            screen(&report, &AT_80),
            screen(&report, &Screen::PLAIN),
            status::render(&[report], WIDE, &AT_80),
        ] {
            assert_eq!(text.lines().find(|line| line.ends_with(' ')), None);
            assert!(text.ends_with('\n') && !text.ends_with("\n\n"));
        }
    }
}

#[test]
fn piped_output_is_not_limited_to_a_width() {
    let plain = screen(&reports::long_names(), &Screen::PLAIN);
    assert!(plain.contains(
        "data-a-very-long-name-that-somebody-once-thought-to-be-a-good-name-2   12%    20Gi"
    ));
}
