"""Measures the pauses of one large member under traffic, on the cluster of $KUBECONFIG, and prints a Markdown table.

    in_use.py PLUGIN ENGINE:GB...

pgbench, sysbench or redis-benchmark change random rows, and so touch every file. `writer.py` measures the pauses beside them.
"""

import dataclasses
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import time

from promote import AROUND, HERE, NODE_NETWORK, distant_kubeconfig, field, kubectl, run, until
from writer import PASSWORD

# The mover reads a file again until it has been unchanged for this long.
SETTLE_SECONDS = 125
REPLICATION_USER = "{name: POSTGRES_REPLICATION_USER, value: replicator}"


@dataclasses.dataclass
class Engine:
    """`fill` runs in the member, and `traffic` in a pod of its own. $GB is the size, and $ROUTE the Service."""

    name: str
    fill: str
    traffic: str


SYSBENCH_ROWS = "rows=$((GB * 1000000))"
ENGINES = {
    "postgres": Engine(
        "db",
        "pgbench -U postgres -i -I dtGp -q -s $((GB * 64)) postgres && psql -U postgres -c CHECKPOINT",
        f"PGPASSWORD={PASSWORD} PGCONNECT_TIMEOUT=2 pgbench -h $ROUTE -U postgres -nN -R 20 -T 3600 postgres",
    ),
    # The tables of `sysbench prepare`, which would take ten times as long.
    "mariadb": Engine(
        "maria",
        f"""{SYSBENCH_ROWS}; export MYSQL_PWD={PASSWORD}; mariadb -u root -e 'CREATE DATABASE sbtest'
        for table in 1 2 3 4; do mariadb -u root sbtest -e "SET sql_log_bin = 0, unique_checks = 0, foreign_key_checks = 0;
          CREATE TABLE sbtest$table (id INT PRIMARY KEY, k INT NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL) CHARSET latin1;
          INSERT INTO sbtest$table SELECT seq, seq, REPEAT(MD5(seq), 3), MD5(seq) FROM seq_1_to_$rows;
          CREATE INDEX k ON sbtest$table (k)"; done""",
        f"""{SYSBENCH_ROWS}; MARIADB_TLS_DISABLE_PEER_VERIFICATION=1 sysbench oltp_update_non_index --mysql-host=$ROUTE --mysql-user=app \\
          --mysql-password={PASSWORD} --tables=4 --table-size=$rows --rand-type=uniform --rate=20 --time=0 run""",
    ),
    "redis": Engine(
        "redis",
        f"""export REDISCLI_AUTH={PASSWORD}; value=$(head -c 75 /dev/urandom | base64 -w 0)
        script='for i = ARGV[1], ARGV[1] + 99999 do redis.call("SET", string.format("key:%012d", i), ARGV[2]) end'
        for ((key = 0; key < GB * 5000000; key += 100000)); do redis-cli -e EVAL "$script" 0 "$key" "$value"; done
        test "$(redis-cli DBSIZE)" = $((GB * 5000000))""",
        f"redis-benchmark -h $ROUTE -a {PASSWORD} -q -c 1 -n 2 -r $((GB * 5000000)) -d 100 SET key:__rand_int__ value",
    ),
}


def log(text):
    print(text, file=sys.stderr, flush=True)


def forget():
    """Makes the next read come from the disk."""
    os.sync()
    pathlib.Path("/proc/sys/vm/drop_caches").write_text("3")


def seconds(text):
    """Parses a time of the plugin, such as 1m5s."""
    units = {"h": 3600, "m": 60, "s": 1}
    return sum(float(number) * units[unit] for number, unit in re.findall(r"([0-9.]+)([hms])", text))


class Database:
    def __init__(self, plugin, kind, gigabytes):
        self.plugin, self.kind, self.gigabytes, self.engine = plugin, kind, gigabytes, ENGINES[kind]
        self.name = self.engine.name
        self.pod = f"{self.name}-0"
        manifest = (HERE.parent / f"cluster/workloads/{kind}.yaml").read_text().replace("replicas: 3", "replicas: 1")
        # Without that annotation, `promote` exchanges the volumes.
        manifest = manifest.replace("kubectl-stateful.io/keeps-role", "example.com/unused").replace("pool-size=32M", "pool-size=512M")
        # Without a standby, nothing else tells `scale-up` the login for replication.
        manifest = manifest.replace("        - {name: PGDATA,", f"        - {REPLICATION_USER}\n        - {{name: PGDATA,")
        self.manifest = re.sub(r"storage: \w+", "storage: 40Gi", manifest)

    def start(self):
        run("kubectl", "apply", "-f-", input=self.manifest)
        self.wait_until_ready()
        kubectl("exec", self.pod, "--", "bash", "-ec", f"GB={self.gigabytes}; {self.engine.fill}")
        self.filled = time.monotonic()
        if self.kind == "mariadb":
            grant = f"GRANT SELECT, UPDATE ON sbtest.* TO app IDENTIFIED BY '{PASSWORD}'"
            kubectl("exec", self.pod, "--", "mariadb", "-u", "root", f"-p{PASSWORD}", "-e", grant)
        loop = f"GB={self.gigabytes} ROUTE={self.name}-rw; while :; do {self.engine.traffic}; sleep 0.1; done"
        kubectl("run", "traffic", "--image=docker.io/local/traffic:bench", "--command", "--", "bash", "-c", loop)

    def remove(self):
        kubectl("delete", "pod", "traffic", "--now")
        run("kubectl", "delete", "-f-", input=self.manifest)
        kubectl("delete", "pvc", "--all")

    def wait_until_ready(self):
        until(f"{self.pod} is ready", lambda: field(f"sts/{self.name}", ".status.readyReplicas") == "1")

    def directory(self):
        """The volume of the member on the host."""
        volume = field(f"pvc/data-{self.pod}", ".spec.volumeName")
        root = pathlib.Path(os.environ["KUBECONFIG"]).parent
        return pathlib.Path(run("find", str(root), "-type", "d", "-name", f"{volume}_*", "-print", "-quit").strip())

    def stateful(self, *words, kubeconfig=None, accepts=(0,)):
        environment = {**os.environ, "KUBECONFIG": kubeconfig or os.environ["KUBECONFIG"]}
        done = subprocess.run([self.plugin, *words, "--yes"], capture_output=True, check=False, text=True, env=environment)
        output = done.stderr + done.stdout
        log("".join(line for line in output.splitlines(True) if "(timeout " not in line))
        if done.returncode not in accepts:
            raise SystemExit(f"{words} failed with {done.returncode}")
        return " ".join(output.split())

    def pause(self, job):
        """Returns the longest time without an acknowledged write, and the result of the job."""
        address = ("host=" if self.kind == "postgres" else "") + field(f"service/{self.name}-rw", ".spec.clusterIP")
        command = ["nsenter", NODE_NETWORK, sys.executable, HERE / "writer.py", self.kind, address]
        environment = {**os.environ, "CLIENTS": "1"}
        client = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment)
        if client.stdout.readline() != "ready\n":
            raise SystemExit("the writer has not started")
        time.sleep(AROUND)
        output = job()
        time.sleep(3 * AROUND)
        result = json.loads(client.communicate()[0])
        if result["lost"]:
            raise SystemExit(f"{result['lost']} acknowledged writes are missing")
        return max(after - before for before, after in zip(result["times"], result["times"][1:])), output

    def by_hand(self):
        """Scales down, copies everything with rsync, and scales up."""
        source = self.directory()
        copy = source.with_name("copy")
        kubectl("scale", f"sts/{self.name}", "--replicas=0")
        kubectl("wait", "--for=delete", f"pod/{self.pod}", "--timeout=5m")
        run("rsync", "-aHAXS", "--numeric-ids", f"{source}/", f"{copy}/")
        run("sync", "-f", str(copy))
        kubectl("scale", f"sts/{self.name}", "--replicas=1")
        self.wait_until_ready()
        if self.kind == "redis":
            ping = ["kubectl", "exec", self.pod, "--", "redis-cli", "--no-auth-warning", "-a", PASSWORD, "PING"]
            until("Redis has loaded its data", lambda: "PONG" in subprocess.run(ping, capture_output=True, check=False, text=True).stdout)
        return copy

    def migrate(self):
        """Accepts a longer downtime with the command that the plugin prints."""
        output = self.stateful("migrate", self.pod, accepts=(0, 5))
        if accept := re.search(r"`kubectl stateful (resume \S+ --max-downtime \S+)", output):
            output = self.stateful(*accept[1].split())
        return output


def plain_read(directory):
    """The seconds that `cat` needs for the files which were written in the last minutes of a volume."""
    files = [path for path in directory.rglob("*") if path.is_file()]
    newest = max(path.stat().st_mtime for path in files)
    touched = [str(path) for path in files if path.stat().st_mtime > newest - SETTLE_SECONDS]
    forget()
    began = time.monotonic()
    subprocess.run(["cat", *touched], stdout=subprocess.DEVNULL, check=True)
    return time.monotonic() - began


def measure(database, distant):
    database.start()
    old_volume = database.directory()
    size = int(run("du", "-sk", str(old_volume)).split()[0]) / 2**20
    forget()
    by_hand, copy = database.pause(database.by_hand)
    shutil.rmtree(copy)

    time.sleep(max(0, database.filled + SETTLE_SECONDS - time.monotonic()))
    forget()
    migrated, output = database.pause(database.migrate)
    predicted = seconds(re.search(r"will be down for about (\S+)", output)[1])
    final_pass = seconds(re.search(r"verify the copy: done in (\S+)", output)[1])
    read = plain_read(old_volume)
    database.stateful("cleanup", database.name)
    kubectl("uncordon", "--selector=type!=kwok")

    database.stateful("scale-up", database.name, "--by", "1")
    exchanges = []
    for kubeconfig in [None, distant]:
        pause, output = database.pause(lambda: database.stateful("promote", database.name, kubeconfig=kubeconfig))
        announced = re.search(r"\(about ([0-9hms]+)", output)
        exchanges.append(f"{pause:.1f} ({seconds(announced[1]):.0f})" if announced else f"{pause:.1f}")
    database.stateful("scale-down", database.name, "--by", "1", "--allow", "redundancy")
    database.remove()
    cells = [f"{size:.1f}", f"{by_hand:.1f}", f"{migrated:.1f} ({predicted:.0f})", f"{final_pass:.1f}", f"{read:.1f}", *exchanges]
    return f"| {database.kind} | {' | '.join(cells)} |"


def main():
    _, plugin, *cases = sys.argv
    print("Pauses of a client in seconds, with the prediction in parentheses:\n")
    print("| | GiB on disk | by hand | `migrate` | its final pass | `cat` of those files | exchange | from 100 ms away |")
    print("|" + " --- |" * 8, flush=True)
    with tempfile.TemporaryDirectory() as directory:
        distant = distant_kubeconfig(100, directory)
        for kind, gigabytes in (case.split(":") for case in cases):
            print(measure(Database(plugin, kind, int(gigabytes)), distant), flush=True)


if __name__ == "__main__":
    main()
