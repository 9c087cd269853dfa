"""A fleet of the example's agents in one process, with odd reports: what it has seen is printed as JSON when all work is done."""

import json
import os
import random
import sys
import threading
import time
import urllib.request

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "../../../packages/controller/examples"))
sys.dont_write_bytecode = True

from agent import Controller, EngineInstance, HostAgent, Refused

CONTROLLER, HOSTS, INSTANCES, ITEMS = sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4])
MACHINE = {"numCPU": 4, "memoryAvailable": 8 << 30, "memoryUsed": 0, "diskAvailableRoot": 100 << 30}
chance = random.Random(7)
over = threading.Event()
starts = {}
lost = []
late = []
failures = []


class Threads:
    """Containers that are threads of this process; now and then one dies before any report has shown it."""

    def __init__(self):
        self.running = {}

    def start(self, launch, environment):
        starts[launch["launchId"]] = starts.get(launch["launchId"], 0) + 1
        if chance.random() < 0.1:
            lost.append(launch["launchId"])
            return
        name, stop = f"c-{launch['launchId']}", threading.Event()
        instance = EngineInstance(Controller([CONTROLLER]), environment, name)

        def live():
            try:
                instance.run(lambda item: item["taskPayload"] * 2, 0.5, lambda: stop.is_set() or over.is_set())
            except (Refused, ConnectionError) as error:
                # Its launch has been given to another host meanwhile.
                if not stop.is_set() and getattr(error, "status", 0) not in (401, 404):
                    failures.append(str(error))

        thread = threading.Thread(target=live, daemon=True)
        self.running[name] = (launch, thread, stop)
        thread.start()

    def list(self):
        return [(name, launch, None if thread.is_alive() else 0) for name, (launch, thread, _) in list(self.running.items())]

    def stop(self, name):
        if name in self.running:
            self.running[name][2].set()

    def forget(self, name):
        self.running.pop(name, None)


class OddHost(HostAgent):
    """Its reports come twice, late, with fields that nobody knows, or not at all for a while."""

    def report(self):
        report = super().report()
        if chance.random() < 0.1:
            report["colour"] = "blue"
        if chance.random() < 0.1:
            report.pop("diskAvailableRoot", None)
        return report

    def turn(self):
        odd = chance.random()
        if odd < 0.01:
            time.sleep(8)
        if odd > 0.95 and "hostToken" in self.identity:
            path, token = f"/host/{self.identity['hostID']}/updatestatus", self.identity["hostToken"]
            old = self.report()
            threading.Timer(0.0 if odd > 0.97 else 1.5, self.again, (path, old, token)).start()
        return super().turn()

    def again(self, path, report, token):
        try:
            self.controller.post(path, report, token)
        except (Refused, ConnectionError):
            pass

    def obey(self, orders):
        if orders.get("reason") == "late":
            late.append(self.identity["hostID"])
        return super().obey(orders)


def read(path):
    with urllib.request.urlopen(CONTROLLER + path, timeout=20) as answer:
        return json.load(answer)


def main():
    controller = Controller([CONTROLLER])
    for number in range(HOSTS):
        agent = OddHost(Controller([CONTROLLER]), Threads(), {"dockerHostID": f"python-{number}"}, status=lambda: dict(MACHINE))
        threading.Thread(target=agent.run, args=(over.is_set,), daemon=True).start()
    engine = controller.post("/engine/create", {"engineName": "doubler", "instances": INSTANCES})["engineID"]
    controller.post(f"/engine/{engine}/build/create", {"dockerImage": "doubler:1", "softVCPULimit": 1000})
    items = [{"taskPayload": number} for number in range(ITEMS)]
    ids = controller.post(f"/engine/{engine}/work", {"workItem": items})["result"]
    end = time.monotonic() + 240
    complete = running = 0
    while (complete < ITEMS or running < INSTANCES) and time.monotonic() < end:
        time.sleep(1)
        complete = read(f"/engine/{engine}/workcount")["result"]["complete"]
        running = read(f"/engine/{engine}/launches?status=running&limit=1")["total"]
    done = {item["workItem"]["internalTaskID"]: item["taskOutput"] for item in read(f"/engine/{engine}/work")["result"]}
    right = sum(done[name] == number * 2 for number, name in enumerate(ids))
    seen = {"complete": complete, "right": right, "running": running, "hosts": read("/hosts?limit=1")["total"]}
    twice = [launch for launch, count in starts.items() if count > 1]
    over.set()
    print(json.dumps({**seen, "startedTwice": twice, "lost": len(lost), "late": len(late), "failures": failures}))


main()
