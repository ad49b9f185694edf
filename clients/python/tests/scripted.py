"""A gRPC server with scripted answers, for failures that a real node does not produce on demand."""

from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

import grpc
from google.rpc import error_details_pb2, status_pb2

from quorate import Client, v1
from quorate._status import ERROR_DOMAIN


def failure(code, reason=None, **rejection):
    def abort(context):
        if reason:
            status = status_pb2.Status()
            status.details.add().Pack(error_details_pb2.ErrorInfo(reason=reason, domain=ERROR_DOMAIN))
            status.details.add().Pack(v1.Rejection(**rejection))
            context.set_trailing_metadata([("grpc-status-details-bin", status.SerializeToString())])
        context.abort(grpc.StatusCode[code], "scripted")

    return abort


BROKEN = failure("UNAVAILABLE")
PROXY = failure("NOT_FOUND")
DENIED = failure("RESOURCE_EXHAUSTED", "DENIED", denied={})
GRANTED = v1.ReserveResponse(hold_id=7)
TIME = v1.GetTimeResponse(cluster_version=16)


class ScriptedNode(grpc.GenericRpcHandler):
    """`answers` has a list for each method, whose last entry repeats. An entry that is a list is a stream."""

    def __init__(self):
        self.answers = {}
        self.requests = defaultdict(list)
        self.server = grpc.server(ThreadPoolExecutor(2), handlers=[self])
        self.address = f"127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()
        self.client = Client(self.address)

    def service(self, details):
        name = details.method.rpartition("/")[2]
        if name == "GetTime":
            self.answers.setdefault(name, [TIME])
        if name not in self.answers:
            return None

        def handle(request, context):
            self.requests[name].append(request)
            answers = self.answers[name]
            answer = answers.pop(0) if len(answers) > 1 else answers[0]
            for item in answer if isinstance(answer, list) else [answer]:
                yield item(context) if callable(item) else item.SerializeToString()

        return grpc.unary_stream_rpc_method_handler(handle, getattr(v1, f"{name}Request").FromString)
