"""Certificates for tests, made by openssl: an authority, and what it signs."""
import pathlib
import ssl

from harness import run

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]


class Authority:
    def __init__(self, directory, name="ca"):
        self.directory, self.name = pathlib.Path(directory), name
        run("openssl", "req", "-x509", *NEW_KEY, "-keyout", self.key(name), "-out",
            self.file(name), "-days", 30, "-subj", f"/CN={name}",
            "-addext", "keyUsage=critical,keyCertSign")  # Python 3.13 insists on it

    def file(self, name):
        return self.directory / f"{name}.crt"

    def key(self, name):
        return self.directory / f"{name}.key"

    def sign(self, name, days=30):
        """Files NAME.crt and NAME.key. Of 0 days: it has expired when it is there."""
        request = self.directory / f"{name}.csr"
        run("openssl", "req", "-new", *NEW_KEY, "-keyout", self.key(name), "-out", request,
            "-subj", f"/CN={name}")
        run("openssl", "x509", "-req", "-in", request, "-CA", self.file(self.name), "-CAkey",
            self.key(self.name), "-days", days, "-out", self.file(name))
        return self

    def options(self, name="server"):
        """What a node is started with."""
        return [f"tls.cert_file={self.file(name)}", f"tls.key_file={self.key(name)}",
                f"tls.ca_file={self.file(self.name)}"]

    def flags(self, name="client"):
        """Of redis-cli and of holdfast."""
        return ["--tls", "--cacert", self.file(self.name), "--cert", self.file(name), "--key",
                self.key(name)]

    def context(self, name="client"):
        """For Python's sockets."""
        context = ssl.create_default_context(cafile=self.file(self.name))
        context.check_hostname = False
        if name:
            context.load_cert_chain(self.file(name), self.key(name))
        return context
