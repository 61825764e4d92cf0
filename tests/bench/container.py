"""Prints the CPU time in seconds and the peak memory in MiB that a command causes in a container.

    container.py CONTAINER_ID COMMAND...

The CPU time is that of the whole container, with the server's work for the answers, less what it uses when idle: the median of three runs.
The memory is the anonymous memory of all processes that the command has started there, which the kernel cannot reclaim. It is sampled, so
the largest of the runs counts.
"""

import statistics
import subprocess
import sys
import time
from pathlib import Path

RUNS = 3


def find_group(container):
    """The control group of the container that counts CPU time, with cgroup v1 or v2."""
    for root in ("/sys/fs/cgroup/cpuacct", "/sys/fs/cgroup"):
        for group in Path(root, "kubectl-stateful").rglob(f"*{container}*"):
            return group
    sys.exit(f"container {container} has no control group")


def cpu_seconds(group):
    if (group / "cpuacct.usage").exists():
        return int((group / "cpuacct.usage").read_text()) / 1e9
    return int((group / "cpu.stat").read_text().split()[1]) / 1e6


def processes(group):
    return set((group / "cgroup.procs").read_text().split())


def has_parent_in(process, others):
    try:
        return Path(f"/proc/{process}/stat").read_text().rsplit(") ", 1)[1].split()[1] in others
    except OSError:
        return False


def anonymous_bytes(process):
    """Pages that a subshell shares with its parent count once, as they do for the memory limit."""
    try:
        _, found, rest = Path(f"/proc/{process}/smaps_rollup").read_text().partition("Pss_Anon:")
    except OSError:
        return 0
    return int(rest.split()[0]) * 1024 if found else 0


def run_once(group, command):
    of_server = processes(group)
    peak_bytes = 0
    began, cpu_before = time.monotonic(), cpu_seconds(group)
    running = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
    while running.poll() is None:
        new = processes(group) - of_server
        # PostgreSQL starts a process for each connection.
        of_server |= {process for process in new if has_parent_in(process, of_server)}
        peak_bytes = max(peak_bytes, sum(map(anonymous_bytes, new - of_server)))
        time.sleep(0.001)
    if running.returncode != 0:
        sys.exit(f"{command} has failed: {running.stderr.read().decode()}")
    return time.monotonic() - began, cpu_seconds(group) - cpu_before, peak_bytes


def main(container, *command):
    group = find_group(container)
    before = cpu_seconds(group)
    time.sleep(3)
    idle_cores = (cpu_seconds(group) - before) / 3

    runs = [run_once(group, command) for _ in range(RUNS)]
    cpu = statistics.median(max(0, used - took * idle_cores) for took, used, _ in runs)
    print(f"{cpu:.2f} {max(peak for *_, peak in runs) / 2**20:.1f}")


main(*sys.argv[1:])
