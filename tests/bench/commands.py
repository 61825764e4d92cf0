"""Times the subcommands on the cluster of $KUBECONFIG, and prints a Markdown table.

Each is a whole process, on a small and on a ten times larger input, right beside what a user would type instead. A
command that only reads runs five times, and its median counts. Files are written to the current directory.
"""

import pathlib
import statistics
import subprocess
import sys
import time

import dumps

HERE = pathlib.Path(__file__).parent
WORKLOADS = HERE.parent / "cluster/workloads"
CLUSTER = f"{HERE.parent}/cluster/cluster --name commands"
READS = 5
# `diff` and `status` end with this code if they have found a problem.
FINDINGS = 8

APP = """
apiVersion: v1
kind: Service
metadata: {name: app}
spec: {clusterIP: None, selector: {app: app}, ports: [{port: 80}]}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: app}
spec: {maxUnavailable: 1, selector: {matchLabels: {app: app}}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app}
spec:
  serviceName: app
  replicas: MEMBERS
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: app}}
  template:
    metadata: {labels: {app: app}}
    spec:
      containers:
      - name: main
        image: docker.io/library/busybox:1
        imagePullPolicy: Never
        command: [sh, -c, 'hostname >>/data/starts; trap exit TERM; sleep 86400 & wait']
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data, labels: {edition: EDITION}}
    spec: {accessModes: [ReadWriteOnce], storageClassName: network, resources: {requests: {storage: SIZE}}}
"""

# For each command and its alternative: the input and both durations, for each size.
ROWS = {}


def sh(line):
    done = subprocess.run(["bash", "-ec", line], stdin=subprocess.DEVNULL, capture_output=True, check=False, text=True)
    if done.returncode not in {0, FINDINGS}:
        raise SystemExit(f"{line}\nfailed with {done.returncode}: {done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout.strip()


def seconds(line, runs=1):
    durations = []
    for _ in range(runs):
        began = time.perf_counter()
        sh(line)
        durations.append(time.perf_counter() - began)
    return statistics.median(durations)


def record(command, instead, size, ours, theirs=None):
    ROWS.setdefault((command, instead), []).append((size, ours, theirs))
    print(f"  {command}, {size}: {ours:.2f} s; {instead}: {theirs or 0:.2f} s", file=sys.stderr, flush=True)


def change(words):
    return seconds(f"kubectl-stateful {words} --yes")


def compare_reads(command, instead, size, words, line):
    record(command, instead, size, seconds(f"kubectl-stateful {words}", READS), seconds(line, READS))


def is_rolled_out(name):
    return f"kubectl rollout status sts/{name} --timeout 10m"


def is_started(pod):
    return f"kubectl wait pod/{pod} --for create; kubectl wait pod/{pod} --for condition=Ready --timeout 10m"


def wait_until_healthy(name):
    sh(f"kubectl-stateful status {name} --wait --timeout 10m")


def remove_all():
    sh("kubectl delete sts,svc,pdb,pvc,pods -l 'component!=apiserver' --timeout 10m")


def files():
    """Without a cluster. There is no alternative: the growth counts."""
    for sets in 100, 1000:
        dumps.write(sets, 3)
        ours = seconds("kubectl-stateful diff -f next.json --from cluster.json", READS)
        record("`diff --from`", "", f"{sets:,} StatefulSets", ours)
    for members in 500, 5000:
        dumps.write(1, members)
        record("`status --from`", "", f"{members:,} members", seconds("kubectl-stateful status db0 --from cluster.json", READS))


def write_app(count, edition, size):
    text = APP.replace("MEMBERS", str(count)).replace("EDITION", edition).replace("SIZE", size)
    pathlib.Path("app.yaml").write_text(text)


def read_members(size):
    compare_reads("`status`", "`kubectl get sts,pods,pvc`", size, "status app", "kubectl get sts,pods,pvc")
    everything = "kubectl get sts,pods,pvc,pv,svc,pdb,nodes,events -o json"
    compare_reads("`report`", "`kubectl get -o json` of its kinds", size, "report app", everything)
    compare_reads("`history`", "`kubectl rollout history`", size, "history app", "kubectl rollout history sts/app")
    compare_reads("`diff`", "`kubectl diff`", size, "diff -f app.yaml", "kubectl diff -f app.yaml")


def replace_members(size):
    theirs = seconds(f"kubectl rollout restart sts/app; {is_rolled_out('app')}")
    record("`restart`", "`kubectl rollout restart`", size, change("restart app"), theirs)

    theirs = seconds(f"kubectl set env sts/app EDITION=2; {is_rolled_out('app')}")
    ours = change("rollout app --hold") + seconds("kubectl set env sts/app EDITION=3") + change("rollout app")
    record("`rollout`", "`kubectl rollout status`", size, ours, theirs)


def scale_members(count, size):
    half = count // 2
    removed = " ".join(f"pod/app-{ordinal}" for ordinal in range(half, count))
    down = seconds(f"kubectl scale sts/app --replicas {half}; kubectl wait {removed} --for delete --timeout 10m")
    up = seconds(f"kubectl scale sts/app --replicas {count}; {is_rolled_out('app')}")
    record("`scale-down` by half", "`kubectl scale`", size, change(f"scale-down app --replicas {half} --allow data-loss"), down)
    record("`undo` of that", "`kubectl scale`", size, change("undo app"), up)

    sh(f"kubectl scale sts/app --replicas {half}; kubectl wait {removed} --for delete --timeout 10m")
    restart = seconds(f"kubectl delete pod/app-0; {is_started('app-0')}")
    adoption = change(f"adopt app-0 --from pvc/data-app-{half} --allow data-loss")
    record("`adopt`", "`kubectl delete pod`", size, adoption, restart)
    claims = f"kubectl delete --ignore-not-found {removed.replace('pod/', 'pvc/data-')}"
    sh(claims)
    up = seconds(f"kubectl scale sts/app --replicas {count}; {is_rolled_out('app')}")
    sh(f"kubectl scale sts/app --replicas {half}; kubectl wait {removed} --for delete --timeout 10m; {claims}")
    record("`scale-up` by as many", "`kubectl scale`", size, change(f"scale-up app --replicas {count}"), up)


def recreate_members(count, size):
    again = "kubectl delete sts/app --cascade=orphan; kubectl apply -f app.yaml"
    write_app(count, "second", "64Mi")
    theirs = seconds(f"{again}; {is_rolled_out('app')}")
    write_app(count, "third", "64Mi")
    record("`recreate`", "`kubectl delete --cascade=orphan`, `apply`", size, change("recreate -f app.yaml"), theirs)

    write_app(count, "third", "128Mi")
    request = '{"spec": {"resources": {"requests": {"storage": "128Mi"}}}}'
    grown = "kubectl wait pvc -l app=app --for 'jsonpath={.status.capacity.storage}=128Mi' --timeout 10m"
    theirs = seconds(f"kubectl patch $(kubectl get pvc -l app=app -o name) -p '{request}'; {grown}; {again}; {is_rolled_out('app')}")
    record("`resize`", "`kubectl patch pvc`, then as above", size, change("resize app --size 256Mi"), theirs)


def node_of(pod):
    return sh(f"kubectl get pod {pod} -o jsonpath={{.spec.nodeName}}")


def drain_members(size):
    """Times are for one member, because the nodes have different numbers of them."""

    def per_member(line):
        node = node_of("app-0")
        count = len(sh(f"kubectl get pods -l app=app --field-selector spec.nodeName={node} -o name").split())
        took = seconds(line.format(node=node))
        sh(f"kubectl uncordon {node}")
        return took / count

    ready = "kubectl wait sts/app --for jsonpath={{.status.readyReplicas}}=$(kubectl get sts/app -o jsonpath={{.spec.replicas}})"
    theirs = per_member(f"kubectl drain {{node}} --pod-selector app=app; sleep 1; {ready} --timeout 10m")
    record("`drain`, for each member", "`kubectl drain`", size, per_member("kubectl-stateful drain {node} --yes"), theirs)


def members():
    """A workload without an engine, on network volumes."""
    for count in 2, 20:
        size = f"{count} members"
        write_app(count, "first", "64Mi")
        sh(f"kubectl apply -f app.yaml; {is_rolled_out('app')}")
        read_members(size)
        scale_members(count, size)
        recreate_members(count, size)
        drain_members(size)
        replace_members(size)
        remove_all()


def start_postgres(megabytes):
    sh(f"sed 's/storage: 1Gi/storage: 5Gi/; s/keep_size=256MB/keep_size=-1/' {WORKLOADS}/postgres.yaml | kubectl apply -f -")
    sh(is_rolled_out("db"))
    rows = f"SELECT n, left(repeat(md5(n::text), 32), 1000) FROM generate_series(1, {megabytes * 880}) AS n"
    sh(f"kubectl exec db-0 -- psql -U postgres -c 'CREATE TABLE filled AS {rows}' -c 'VACUUM FREEZE' -c CHECKPOINT; sync")
    wait_until_healthy("db")


def data():
    """PostgreSQL with three members, on local volumes. Its init container clones an empty member."""
    for megabytes in 100, 1000:
        size = f"{megabytes:,} MB"
        start_postgres(megabytes)
        query = "-- psql -U postgres -c 'SELECT 1'"
        compare_reads("`exec`", "`kubectl exec`", size, f"exec db {query}", f"kubectl exec db-0 {query}")
        record("`promote`", "", size, change("promote db --to db-1"))
        change("promote db --to db-0")

        theirs = seconds(f"kubectl delete pvc/data-db-2 pod/db-2; {is_started('db-2')}")
        wait_until_healthy("db")
        record("`rebuild` of a replica", "`kubectl delete pvc,pod`", size, change("rebuild db-2"), theirs)

        node = node_of("db-2")
        record("`migrate` of a replica", "`kubectl delete pvc,pod`", size, change("migrate db-2"), theirs)
        sh(f"kubectl uncordon {node}")
        record("`debug --copy`", "", size, seconds("kubectl-stateful debug db-2 --copy --yes -- true"))

        record("`cleanup`", "", size, change("cleanup db --allow data-loss"))
        remove_all()


def shards():
    """A Redis Cluster with four masters, of which one gives up its 4,096 slots and gets them back."""
    cli = "kubectl exec shard-0 -- valkey-cli"
    for keys in 20_000, 200_000:
        size = f"{keys:,} keys"
        sh(f"sed 's/replicas: 6/replicas: 4/' {WORKLOADS}/redis-cluster.yaml | kubectl apply -f -; {is_rolled_out('shard')}")
        addresses = sh("kubectl get pods -l app=shard -o jsonpath='{range .items[*]}{.status.podIP}:6379 {end}'")
        sh(f"{cli} --cluster create {addresses} --cluster-yes; sleep 5")
        sh(f"kubectl exec shard-0 -- valkey-benchmark --cluster -t set -d 100 -P 50 -n {keys} -r 100000000")

        last = sh("kubectl exec shard-3 -- valkey-cli CLUSTER MYID")
        first = addresses.split()[0]
        rebalance = f"{cli} --cluster rebalance {first}"
        away = seconds(f"{rebalance} --cluster-weight {last}=0")
        # An empty master makes itself a replica.
        sh(f"{cli} --cluster del-node {first} {last}; sleep 62")
        sh(f"{cli} --cluster add-node {addresses.split()[3]} {first}; sleep 5")
        back = seconds(f"{rebalance} --cluster-use-empty-masters")

        instead = "`redis-cli --cluster rebalance`"
        record("`scale-down` of Redis Cluster", instead, size, change("scale-down shard --replicas 3 --delete-pvcs"), away)
        record("`scale-up` of Redis Cluster", instead, size, change("scale-up shard --replicas 4"), back)
        remove_all()


def outage():
    """The node of the primary of PostgreSQL is dead."""
    for megabytes in 100, 1000:
        size = f"{megabytes:,} MB"
        start_postgres(megabytes)
        node = node_of("db-0")
        sh(f"{CLUSTER} node kill {node[-1]}; kubectl wait node/{node} --for condition=Ready=Unknown --timeout 5m")
        compare_reads("`status`, dead primary", "`kubectl get sts,pods,pvc`", size, "status db", "kubectl get sts,pods,pvc")
        record("`promote --failover`", "", size, change("promote db --failover --allow node-off --accept-loss any"))
        record("`rebuild` of the dead member", "", size, change("rebuild db-0 --allow node-off"))
        sh(f"{CLUSTER} node start {node[-1]}; kubectl wait node/{node} --for condition=Ready --timeout 5m")
        remove_all()


def cell(ours, theirs):
    return f"{ours:.3g}" if theirs is None else f"{ours:.3g} / {theirs:.3g} = {ours / theirs:.2f}"


def main():
    scenes = {scene.__name__: scene for scene in (files, members, data, shards, outage)}
    for name in sys.argv[1:] or scenes:
        scenes[name]()
    print("| command | instead | small | seconds | large | seconds |\n|---|---|---|---|---|---|")
    for (command, instead), sizes in ROWS.items():
        cells = " | ".join(f"{size} | {cell(ours, theirs)}" for size, ours, theirs in sizes)
        print(f"| {command} | {instead} | {cells} |")


if __name__ == "__main__":
    main()
