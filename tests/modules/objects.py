"""One bucket behind the XML interfaces of S3, Cloud Storage and Azure's Blob Storage."""

import itertools
import re
import threading
import time
from dataclasses import dataclass
from email.utils import formatdate
from urllib.parse import unquote
from xml.sax.saxutils import escape

from serving import Reply, Request


@dataclass(frozen=True)
class Stored:
    data: bytes
    version: int
    time: float

    @property
    def headers(self) -> dict[str, str]:
        modified = formatdate(self.time, usegmt=True)
        return {"ETag": f'"{self.version}"', "x-goog-generation": str(self.version), "Last-Modified": modified}


def refusal(status: int, code: str) -> Reply:
    return Reply(status, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>")


class Bucket:
    def __init__(self) -> None:
        self.objects: dict[str, Stored] = {}
        # The parts of unfinished uploads, by the object's name and the part's id.
        self.parts: dict[tuple[str, str], bytes] = {}
        self.versions = itertools.count(1)
        self.lock = threading.Lock()

    def names(self) -> set[str]:
        with self.lock:
            return set(self.objects)

    def answer_s3(self, request: Request, name: str) -> Reply:
        """Cloud Storage has the same interface, apart from its header for conditions."""
        with self.lock:
            if "uploads" in request.query or "uploadId" in request.query:
                return self.upload_in_parts(request, name)
            if request.method == "DELETE":
                self.objects.pop(name, None)
                return Reply(204)
            if request.method == "PUT":
                only_new = request.headers["If-None-Match"] == "*" or request.headers["x-goog-if-generation-match"] == "0"
                return refusal(412, "PreconditionFailed") if only_new and name in self.objects else self.put(name, request.body, 200)
            if name:
                return self.get(request, name) or refusal(404, "NoSuchKey")
            files, folders = self.listing(request)
            entries = [f"<CommonPrefixes><Prefix>{escape(folder)}</Prefix></CommonPrefixes>" for folder in folders]
            for key, stored in files.items():
                modified = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(stored.time))
                fields = f'<LastModified>{modified}</LastModified><ETag>"{stored.version}"</ETag><Size>{len(stored.data)}</Size>'
                entries.append(f"<Contents><Key>{escape(key)}</Key>{fields}</Contents>")
            return Reply(200, f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(entries)}</ListBucketResult>")

    def answer_azure(self, request: Request, name: str) -> Reply:
        with self.lock:
            if request.query.get("comp") == "batch":
                return self.delete_batch(request)
            if request.query.get("comp") == "block":
                self.parts[name, request.query["blockid"]] = request.body
                return Reply(201)
            if request.query.get("comp") == "blocklist":
                return self.put(name, self.join_parts(request, name, "Uncommitted"), 201)
            if request.method == "PUT":
                only_new = request.headers["If-None-Match"] == "*"
                return refusal(409, "BlobAlreadyExists") if only_new and name in self.objects else self.put(name, request.body, 201)
            if name:
                return self.get(request, name) or refusal(404, "BlobNotFound")
            files, folders = self.listing(request)
            entries = [f"<BlobPrefix><Name>{escape(folder)}</Name></BlobPrefix>" for folder in folders]
            for key, stored in files.items():
                fields = f"<Last-Modified>{stored.headers['Last-Modified']}</Last-Modified><Etag>{stored.version}</Etag>"
                fields += f"<Content-Length>{len(stored.data)}</Content-Length><Content-Type>application/octet-stream</Content-Type>"
                entries.append(f"<Blob><Name>{escape(key)}</Name><Properties>{fields}</Properties></Blob>")
            return Reply(200, f"<EnumerationResults><Blobs>{''.join(entries)}</Blobs><NextMarker/></EnumerationResults>")

    def upload_in_parts(self, request: Request, name: str) -> Reply:
        if "uploads" in request.query:
            return Reply(200, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
        if request.method == "PUT":
            self.parts[name, request.query["partNumber"]] = request.body
            return Reply(200, headers={"ETag": '"part"'})
        if request.method == "DELETE":
            return Reply(204)
        headers = self.put(name, self.join_parts(request, name, "PartNumber"), 200).headers
        return Reply(200, f"<CompleteMultipartUploadResult><ETag>{headers['ETag']}</ETag></CompleteMultipartUploadResult>", headers)

    def join_parts(self, request: Request, name: str, element: str) -> bytes:
        return b"".join(self.parts.pop((name, part)) for part in re.findall(f"<{element}>(.*?)</", request.body.decode()))

    def put(self, name: str, data: bytes, status: int) -> Reply:
        self.objects[name] = Stored(data, next(self.versions), time.time())
        return Reply(status, headers=self.objects[name].headers)

    def get(self, request: Request, name: str) -> Reply | None:
        if (stored := self.objects.get(name)) is None:
            return None
        if wanted := re.fullmatch(r"bytes=(\d+)-(\d+)", request.headers.get("Range", "")):
            first, last = int(wanted[1]), min(int(wanted[2]), len(stored.data) - 1)
            return Reply(206, stored.data[first : last + 1], stored.headers | {"Content-Range": f"bytes {first}-{last}/{len(stored.data)}"})
        return Reply(200, stored.data, stored.headers)

    def listing(self, request: Request) -> tuple[dict[str, Stored], list[str]]:
        prefix, after = request.query.get("prefix", ""), request.query.get("start-after", "")
        files, folders = {}, set()
        for name in sorted(name for name in self.objects if name.startswith(prefix) and name > after):
            first, slash, _ = name.removeprefix(prefix).partition("/")
            if slash and "delimiter" in request.query:
                folders.add(f"{prefix}{first}/")
            else:
                files[name] = self.objects[name]
        return files, sorted(folders)

    def delete_batch(self, request: Request) -> Reply:
        parts = []
        for number, name in enumerate(re.findall(r"^DELETE /[^/]+/(\S+)", request.body.decode(), re.MULTILINE)):
            status = "202 Accepted" if self.objects.pop(unquote(name), None) else "404 The specified blob does not exist."
            parts.append(f"--batch\r\nContent-Type: application/http\r\nContent-ID: {number}\r\n\r\nHTTP/1.1 {status}\r\nx-ms-version: 1\r\n\r\n")
        return Reply(202, "".join(parts) + "--batch--\r\n", {"Content-Type": "multipart/mixed; boundary=batch"})
