"""A small client for the API server, with one persistent connection per thread."""

import base64
import http.client
import json
import os
import ssl
import tempfile
import threading
import urllib.parse


class Refused(Exception):
    """The server returned an error."""


class Api:
    """Uses the credentials of a kubeconfig from the cluster script."""

    def __init__(self, config):
        cluster, user = config["clusters"][0]["cluster"], next(one["user"] for one in config["users"] if one["name"] == "certificate")
        self.address = urllib.parse.urlsplit(cluster["server"]).netloc
        self.tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
        with tempfile.NamedTemporaryFile("wb") as pem:
            pem.write(base64.b64decode(user["client-key-data"]) + base64.b64decode(user["client-certificate-data"]))
            pem.flush()
            self.tls.load_cert_chain(pem.name)
        self.own = threading.local()

    @classmethod
    def from_kubectl(cls):
        """Reads $KUBECONFIG with kubectl, because Python has no YAML parser."""
        return cls(json.loads(os.popen("kubectl config view --raw -o json").read()))

    def host(self):
        """Returns the server's address without the port."""
        return self.address.split(":")[0]

    def ask(self, method, path, body=None, kind="application/json"):
        """Sends a request and returns the response as bytes."""
        if not hasattr(self.own, "connection"):
            self.own.connection = http.client.HTTPSConnection(self.address, context=self.tls, timeout=120)
        data = None if body is None else json.dumps(body, separators=(",", ":"))
        self.own.connection.request(method, path, data, {"Content-Type": kind, "Accept": "application/json"})
        answer = self.own.connection.getresponse()
        content = answer.read()
        if answer.status >= 300:
            raise Refused(f"{method} {path}: {answer.status} {content[:400].decode(errors='replace')}")
        return content

    def create(self, path, body, manager="kube-controller-manager"):
        """Creates an object and returns its uid. `manager` is the field manager, as for real controllers."""
        content = self.ask("POST", f"{path}?fieldManager={manager}", body)
        # The first uid in a response is that of the object; parsing all of it would take longer than the request.
        return content.split(b'"uid":"', 1)[1].split(b'"', 1)[0].decode()

    def patch(self, path, body, manager="kube-controller-manager"):
        """Patches an object."""
        self.ask("PATCH", f"{path}?fieldManager={manager}", body, "application/merge-patch+json")
