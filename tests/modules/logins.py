"""Answers what the real providers ask during a plan without a refresh: their logins, and the modules' data sources.

The answers agree with the mocks in the folder `tofu`. A subnet whose name has `other` is in another network.
"""

import base64
import contextlib
import json
import threading
from collections.abc import Iterator
from http.server import ThreadingHTTPServer
from urllib.parse import parse_qsl

from serving import Reply, Request, as_json, handler

TENANT = "00000000-0000-0000-0000-00000000007e"
SUBSCRIPTION = "00000000-0000-0000-0000-00000000005b"
OPERATOR = "00000000-0000-0000-0000-000000000001"
COMPUTE = "https://www.googleapis.com/compute/v1"


def aws(form: dict[str, str]) -> Reply:
    match form["Action"]:
        case "GetCallerIdentity":
            identity = "<Account>123456789012</Account><Arn>arn:aws:iam::123456789012:user/operator</Arn>"
            body = f"<GetCallerIdentityResult>{identity}</GetCallerIdentityResult>"
        case "DescribeImages":
            image = form["Filter.1.Value.1"] if form["Filter.1.Name"] == "image-id" else "ami-0newest"
            fields = f"<imageId>{image}</imageId><architecture>x86_64</architecture><rootDeviceName>/dev/xvda</rootDeviceName>"
            body = f"<imagesSet><item>{fields}</item></imagesSet>"
        case "DescribeSubnets":
            subnet = form["SubnetId.1"]
            place = f"<vpcId>vpc-0{'other' if 'other' in subnet else 'main'}</vpcId><availabilityZone>eu-west-1{subnet[-1]}</availabilityZone>"
            body = f"<subnetSet><item><subnetId>{subnet}</subnetId>{place}</item></subnetSet>"
        case _:
            return Reply(400)
    return Reply(200, f"<Response>{body}</Response>")


def answer(request: Request) -> Reply:
    match request.path.strip("/").split("/"):
        case ["aws"]:
            return aws(dict(parse_qsl(request.body.decode())))
        case ["azure"]:
            claims = base64.urlsafe_b64encode(json.dumps({"tid": TENANT, "oid": OPERATOR, "appid": OPERATOR}).encode())
            return as_json({"access_token": f"e30.{claims.decode().rstrip('=')}.", "expires_in": "3600", "token_type": "Bearer"})
        case ["google", "projects", project, "regions", region, "subnetworks", name]:
            network = f"{COMPUTE}/projects/shop-prod/global/networks/{'other' if 'other' in name else 'main'}"
            return as_json({"name": name, "network": network, "selfLink": f"{COMPUTE}/projects/{project}/regions/{region}/subnetworks/{name}"})
    return as_json({"error": {"code": 404}}, 404)


@contextlib.contextmanager
def stand_in() -> Iterator[dict[str, str]]:
    """Yields the environment variables that lead all providers here."""
    with ThreadingHTTPServer(("127.0.0.1", 0), handler(answer)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{server.server_port}"
        try:
            yield {
                # Any other call is refused here.
                "HTTP_PROXY": url,
                "HTTPS_PROXY": url,
                "AWS_ENDPOINT_URL": f"{url}/aws",
                "AWS_REGION": "eu-west-1",
                "AWS_ACCESS_KEY_ID": "operator",
                "AWS_SECRET_ACCESS_KEY": "operator",
                "AWS_EC2_METADATA_DISABLED": "true",
                "ARM_USE_MSI": "true",
                "ARM_USE_CLI": "false",
                "ARM_MSI_ENDPOINT": f"{url}/azure",
                "ARM_TENANT_ID": TENANT,
                "ARM_SUBSCRIPTION_ID": SUBSCRIPTION,
                "ARM_RESOURCE_PROVIDER_REGISTRATIONS": "none",
                "ARM_PROVIDER_ENHANCED_VALIDATION": "false",
                "GOOGLE_OAUTH_ACCESS_TOKEN": "token",
                "GOOGLE_COMPUTE_CUSTOM_ENDPOINT": f"{url}/google/",
            }
        finally:
            server.shutdown()
