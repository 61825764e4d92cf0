"""Writes over 20 connections, or $CLIENTS, until its standard input ends, like an application with a connection pool.

    writer.py postgres|mysql|mariadb|redis|sentinel ADDRESS

Prints `ready` once every connection has written. At the end, it prints the times of all acknowledged writes, the number of those that
are missing and of those that failed, and the longest time that one took, as JSON.
"""

import itertools
import json
import os
import sys
import threading
import time

CONNECTIONS = int(os.environ.get("CLIENTS", 20))
# Seconds between two writes of a connection, and before it reconnects after an error.
PAUSE = 0.02
PASSWORD = "not-a-secret"


class Sql:
    def __init__(self, connection):
        self.connection = connection

    def run(self, statement):
        cursor = self.connection.cursor()
        cursor.execute(statement)
        return cursor

    def reset(self):
        self.run("DROP TABLE IF EXISTS written")
        self.run("CREATE TABLE written (n bigint PRIMARY KEY)")

    def write(self, number):
        self.run(f"INSERT INTO written VALUES ({number})")

    def numbers(self):
        return {number for (number,) in self.run("SELECT n FROM written").fetchall()}


class Redis:
    def __init__(self, connection):
        self.connection = connection

    def reset(self):
        self.connection.delete("written")

    def write(self, number):
        self.connection.sadd("written", number)

    def numbers(self):
        return set(map(int, self.connection.smembers("written")))


def postgres(conninfo):
    import psycopg2

    connection = psycopg2.connect(conninfo, user="postgres", password=PASSWORD, dbname="postgres", connect_timeout=1)
    connection.autocommit = True
    return Sql(connection)


def mysql(host, user="root"):
    import pymysql

    return Sql(pymysql.connect(host=host, user=user, password=PASSWORD, database="mysql", autocommit=True, connect_timeout=1))


def mariadb(host):
    """`read_only` does not stop root."""
    return mysql(host, "app")


def redis(host, port=6379):
    from redis import Redis as Connection

    return Redis(Connection(host, port, password=PASSWORD, socket_connect_timeout=1))


def sentinel(members):
    """`members` is a JSON object with the address of each pod: there is no cluster DNS outside of pods."""
    addresses = json.loads(members)
    host, _ = redis_sentinel(next(iter(addresses.values()))).sentinel_get_master_addr_by_name("mymaster")
    return redis(addresses[host.split(".")[0]])


def redis_sentinel(host):
    from redis import Redis as Connection

    return Connection(host, 26379, decode_responses=True)


def retry(connect):
    """A Service may still lead to a pod that was just replaced."""
    for _ in range(20):
        try:
            return connect()
        except Exception:  # each driver has errors of its own
            time.sleep(0.5)
    return connect()


def main():
    _, driver, address = sys.argv
    connect = lambda: {"postgres": postgres, "mysql": mysql, "mariadb": mariadb, "redis": redis, "sentinel": sentinel}[driver](address)
    if driver == "mariadb":
        retry(lambda: mysql(address)).run(f"GRANT ALL ON mysql.* TO app IDENTIFIED BY '{PASSWORD}'")
    retry(connect).reset()
    numbers, acknowledged, ended = itertools.count(), {}, threading.Event()
    failed, latencies = [], []
    started = threading.Barrier(CONNECTIONS + 1)

    def write(index):
        connection = retry(connect)
        started.wait()
        time.sleep(PAUSE * index / CONNECTIONS)
        while not ended.wait(PAUSE):
            try:
                began = time.time()
                connection = connection or connect()
                connection.write(number := next(numbers))
                acknowledged[number] = time.time()
                latencies.append(acknowledged[number] - began)
            except Exception:  # each driver has errors of its own
                failed.append(index)
                connection = None

    threads = [threading.Thread(target=write, args=[index], daemon=True) for index in range(CONNECTIONS)]
    for thread in threads:
        thread.start()
    started.wait(60)
    print("ready", flush=True)
    sys.stdin.read()
    ended.set()
    end = time.time()
    for thread in threads:
        thread.join()
    lost = len(acknowledged.keys() - retry(connect).numbers())
    # With the end, an outage that lasts until then counts.
    json.dump({"times": sorted(acknowledged.values()) + [end], "lost": lost, "failed": len(failed), "longest": max(latencies)}, sys.stdout)


if __name__ == "__main__":
    main()
