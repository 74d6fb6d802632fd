"""A CA that the machines trust, and what the clouds sign: certificates, identity tokens and Azure's attested documents."""

import base64
import json
import subprocess
import time
from collections.abc import Mapping, Sequence
from pathlib import Path


def openssl(*arguments: str | Path, given: bytes = b"") -> bytes:
    return subprocess.run(["openssl", *arguments], input=given, capture_output=True, check=True).stdout


def url_safe(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Signer:
    """One key serves all purposes, because making one takes time."""

    def __init__(self, folder: Path, names: Sequence[str]) -> None:
        self.ca, self.key, self.certificate = folder / "ca.pem", folder / "key.pem", folder / "certificate.pem"
        ca_key = folder / "ca.key"
        request = ["req", "-x509", "-newkey", "rsa:2048", "-noenc"]
        openssl(*request, "-subj", "/CN=Test CA", "-addext", "keyUsage=keyCertSign", "-keyout", ca_key, "-out", self.ca)
        request += ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=" + ",".join(f"DNS:{name}" for name in names)]
        openssl(*request, "-subj", "/CN=Cloud", "-CA", self.ca, "-CAkey", ca_key, "-keyout", self.key, "-out", self.certificate)
        modulus = openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().strip().removeprefix("Modulus=")
        self.key_set = {"keys": [{"kty": "RSA", "use": "sig", "kid": "1", "n": url_safe(bytes.fromhex(modulus)), "e": "AQAB"}]}

    def token(self, claims: Mapping[str, object]) -> str:
        now = int(time.time())
        parts = [{"alg": "RS256", "kid": "1", "typ": "JWT"}, {"iat": now, "exp": now + 3600, **claims}]
        text = ".".join(url_safe(json.dumps(part).encode()) for part in parts)
        return f"{text}.{url_safe(openssl('dgst', '-sha256', '-sign', self.key, given=text.encode()))}"

    def document(self, content: Mapping[str, object]) -> str:
        command = ["smime", "-sign", "-binary", "-nodetach", "-noattr", "-md", "sha256", "-outform", "DER"]
        signed = openssl(*command, "-signer", self.certificate, "-inkey", self.key, given=json.dumps(content).encode())
        return base64.b64encode(signed).decode()
