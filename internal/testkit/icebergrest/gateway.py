"""gateway.py PORT CATALOG passes authenticated requests on to the REST catalog at the URL CATALOG.

Below /oauth, oauthlib issues and verifies tokens. Below /sigv4, botocore computes the signature that a request must have.
POST /expire makes all tokens expire.
"""
import logging
import re
import sys
import time

import flask
import oauthlib.oauth2
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

CLIENT_ID, CLIENT_SECRET = "sluice", "s3cr:t +&=/"
AWS_CREDENTIALS = Credentials("AKIDGATEWAY", "gateway-secret", "session/token+")

app = flask.Flask(__name__)
expiry_of_token: dict[str, float] = {}


class Client:
    client_id = CLIENT_ID


class Validator(oauthlib.oauth2.RequestValidator):
    def authenticate_client(self, request, *args, **kwargs):
        request.client = Client()
        return (request.client_id, request.client_secret) == (CLIENT_ID, CLIENT_SECRET)

    def validate_grant_type(self, client_id, grant_type, *args, **kwargs):
        return grant_type == "client_credentials"

    def get_default_scopes(self, *args, **kwargs):
        return []

    def validate_scopes(self, client_id, scopes, *args, **kwargs):
        return scopes == ["catalog"]

    def save_bearer_token(self, token, *args, **kwargs):
        expiry_of_token[token["access_token"]] = time.time() + token["expires_in"]

    def validate_bearer_token(self, token, scopes, request):
        return expiry_of_token.get(token, 0) > time.time()


oauth = oauthlib.oauth2.BackendApplicationServer(Validator())


def described_request():
    r = flask.request
    return r.url, r.method, r.get_data(as_text=True), dict(r.headers)


def raw_target() -> str:
    """Returns the path and the query as the client has escaped them."""
    return flask.request.environ["RAW_URI"]


def forward(prefix: str):
    r = flask.request
    answer = requests.request(r.method, sys.argv[2] + raw_target().removeprefix(prefix), data=r.get_data(),
                              headers={"Content-Type": "application/json"})
    return answer.content, answer.status_code, {"Content-Type": "application/json"}


@app.post("/oauth/v1/oauth/tokens")
def issue_token():
    headers, body, status = oauth.create_token_response(*described_request())
    return body, status, headers


@app.post("/expire")
def expire_tokens():
    expiry_of_token.update(dict.fromkeys(expiry_of_token, 0))
    return ""


@app.route("/oauth/<path:_>", methods=["GET", "POST"])
def with_token(_):
    url, method, _, headers = described_request()
    valid, _ = oauth.verify_request(url, method, None, headers)
    return forward("/oauth") if valid else ("", 401, {"WWW-Authenticate": "Bearer"})


@app.route("/sigv4/<path:_>", methods=["GET", "POST"])
def with_signature(_):
    """Answers as Amazon API Gateway does."""
    r = flask.request
    sent = re.fullmatch(r"AWS4-HMAC-SHA256 Credential=(\w+)/\S+, SignedHeaders=(\S+), Signature=(\w+)", r.headers.get("Authorization", ""))
    if not sent:
        return {"message": "Missing Authentication Token"}, 403
    if (sent[1], r.headers.get("X-Amz-Security-Token")) != (AWS_CREDENTIALS.access_key, AWS_CREDENTIALS.token):
        return {"message": "The security token included in the request is invalid."}, 403
    signed = {name: r.headers[name] for name in sent[2].split(";")}
    request = AWSRequest(r.method, f"http://{r.host}{raw_target()}", signed, r.get_data())
    request.context["timestamp"] = r.headers["X-Amz-Date"]
    signer = SigV4Auth(AWS_CREDENTIALS, "execute-api", "eu-central-1")
    if signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request) != sent[3]:
        return {"message": "The request signature we calculated does not match the signature you provided."}, 403
    return forward("/sigv4")


logging.getLogger("werkzeug").setLevel(logging.ERROR)
app.run("127.0.0.1", int(sys.argv[1]))
