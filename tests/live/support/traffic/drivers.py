"""Traffic for the servers without a benchmark in bench.sh.

A round opens a new connection, creates a topic, an index or the like, writes to it, and deletes older ones.
The first argument is the kind of server, and ROUTE is its host.
"""
import base64
import json
import os
import random
import socket
import subprocess
import sys
import time
import urllib.request

ROUTE = os.environ["ROUTE"]
PASSWORD = "not-a-secret"
PREFIX = "traffic"
NEW = f"{PREFIX}{time.time_ns() // 1000}"


def outdated(names):
    """All but the newest few, so that their number varies."""
    own = sorted((name for name in names if name.startswith(PREFIX)), reverse=True)
    return own[random.randint(1, 3):]


def http(method, port, path, body=None, headers=None):
    request = urllib.request.Request(
        f"http://{ROUTE}:{port}{path}",
        method=method,
        data=None if body is None else json.dumps(body).encode(),
        headers={"Content-Type": "application/json", **(headers or {})},
    )
    with urllib.request.urlopen(request) as response:
        return json.loads(response.read() or "null")


def cassandra():
    from cassandra.cluster import Cluster

    with Cluster([ROUTE], protocol_version=5) as cluster:
        session = cluster.connect()
        replication = "{'class': 'SimpleStrategy', 'replication_factor': 3}"
        session.execute(f"CREATE KEYSPACE IF NOT EXISTS shop WITH replication = {replication}")
        session.execute(f"CREATE TABLE shop.{NEW} (n int PRIMARY KEY)")
        session.execute(f"INSERT INTO shop.{NEW} (n) VALUES (1)")
        for table in outdated(cluster.metadata.keyspaces["shop"].tables):
            session.execute(f"DROP TABLE shop.{table}")


def etcd():
    def call(verb, **fields):
        encoded = {name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}
        return http("POST", 2379, f"/v3/kv/{verb}", encoded)

    call("put", key=NEW, value="1")
    pairs = call("range", key=PREFIX, range_end=PREFIX + "~")["kvs"]
    for key in outdated(base64.b64decode(pair["key"]).decode() for pair in pairs):
        call("deleterange", key=key)


def kafka():
    from confluent_kafka import Producer
    from confluent_kafka.admin import AdminClient, NewTopic

    settings = {"bootstrap.servers": ROUTE}
    admin = AdminClient(settings)
    admin.create_topics([NewTopic(NEW, 2, 2)])[NEW].result()
    producer = Producer(settings)
    producer.produce(NEW, b"1")
    producer.flush()
    for topic in outdated(admin.list_topics().topics):
        admin.delete_topics([topic])[topic].result()


def minio():
    def s3(method, path, *more):
        login = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"root:{PASSWORD}"]
        url = f"http://{ROUTE}:9000/{path}"
        return subprocess.check_output(["curl", "-fsS", "-X", method, *login, *more, url], text=True)

    s3("PUT", NEW)
    s3("PUT", f"{NEW}/object", "--data", "1")
    for bucket in outdated(part.split("<")[0] for part in s3("GET", "").split("<Name>")):
        s3("DELETE", bucket, "--header", "x-minio-force-delete: true")


def mongodb():
    from pymongo import MongoClient

    with MongoClient(ROUTE, replicaSet="shop", username="root", password=PASSWORD) as client:
        client.shop[NEW].insert_one({})
        for collection in outdated(client.shop.list_collection_names()):
            client.shop.drop_collection(collection)


def nats():
    with socket.create_connection((ROUTE, 4222)) as connection:
        lines = connection.makefile()
        connection.sendall(f'CONNECT {{"verbose": false}}\r\nSUB answer.{NEW} 1\r\n'.encode())

        def request(subject, text=""):
            connection.sendall(f"PUB {subject} answer.{NEW} {len(text)}\r\n{text}\r\n".encode())
            answer = json.loads(next(line for line in lines if line.startswith("{")))
            if "error" in answer:
                sys.exit(answer["error"])
            return answer

        request(f"$JS.API.STREAM.CREATE.{NEW}", json.dumps({"name": NEW, "num_replicas": 3}))
        request(NEW, "1")
        for stream in outdated(request("$JS.API.STREAM.NAMES")["streams"]):
            request(f"$JS.API.STREAM.DELETE.{stream}")


def opensearch():
    http("POST", 9200, f"/{NEW}/_doc", {"n": 1})
    for index in outdated(http("GET", 9200, "/_alias")):
        http("DELETE", 9200, f"/{index}")


def rabbitmq():
    import pika

    # AMQP cannot list queues.
    os.makedirs("/tmp/queues", exist_ok=True)
    login = pika.PlainCredentials("traffic", PASSWORD)
    with pika.BlockingConnection(pika.ConnectionParameters(ROUTE, credentials=login)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        open(f"/tmp/queues/{NEW}", "w").close()
        kind = random.choice(["quorum", "stream"])
        channel.queue_declare(NEW, durable=True, arguments={"x-queue-type": kind})
        channel.basic_publish("", NEW, b"1")
        for queue in outdated(os.listdir("/tmp/queues")):
            channel.queue_delete(queue)
            os.remove(f"/tmp/queues/{queue}")


def vault():
    login = {"X-Vault-Token": os.environ["VAULT_TOKEN"]}
    http("POST", 8200, f"/v1/cubbyhole/{NEW}", {"n": 1}, login)
    for secret in outdated(http("LIST", 8200, "/v1/cubbyhole", None, login)["data"]["keys"]):
        http("DELETE", 8200, f"/v1/cubbyhole/{secret}", None, login)


def zookeeper():
    from kazoo.client import KazooClient

    client = KazooClient(ROUTE)
    client.start()
    client.create(f"/{NEW}", b"1")
    for node in outdated(client.get_children("/")):
        client.delete(f"/{node}")
    client.stop()


globals()[sys.argv[1]]()
