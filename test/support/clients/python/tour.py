"""The python-nomad client as people use it. It ends with "ok", or with the first thing that was wrong.

Arguments: the port of an agent without ACLs, the port of one with ACLs that is not bootstrapped yet.
"""

import sys
import time

import nomad


def until(what, condition):
    end = time.monotonic() + 60
    while time.monotonic() < end:
        if condition():
            return
        time.sleep(0.1)
    raise AssertionError(f"{what}: not within a minute")


def refused(kind, call, *arguments):
    try:
        call(*arguments)
    except kind:
        return
    raise AssertionError(f"{call.__name__} was not refused")


def sleeper(name, count):
    task = {
        "Name": "main",
        "Driver": "raw_exec",
        "Config": {"command": "/bin/sh", "args": ["-c", "echo hello; exec sleep 600"]},
        "Resources": {"CPU": 20, "MemoryMB": 16},
    }
    group = {"Name": "group", "Count": count, "Tasks": [task]}
    update = {"MinHealthyTime": 100_000_000, "MaxParallel": 1}
    return {"Job": {"ID": name, "Name": name, "Datacenters": ["dc1"], "Update": update, "TaskGroups": [group]}}


def running(client, name, count):
    def live():
        return [a for a in client.job.get_allocations(name) if (a["ClientStatus"], a["DesiredStatus"]) == ("running", "run")]

    until(f"{name} runs", lambda: len(live()) == count)
    return live()


def successful(client, name):
    """Waits for the end of the newest version's deployment: an older one's says nothing."""

    def done():
        deployment = client.job.get_deployment(name)
        return deployment["Status"] == "successful" and deployment["JobVersion"] == client.job[name]["Version"]

    until("the deployment is successful", done)


def jobs(client):
    assert client.validate.validate_job(sleeper("tour", 2)).json()["ValidationErrors"] is None
    plan = client.job.plan_job("tour", sleeper("tour", 2), diff=True)
    assert plan["Diff"]["Type"] == "Added", plan
    assert client.job.register_job("tour", sleeper("tour", 2))["EvalID"]
    assert "tour" in client.jobs and "none" not in client.jobs
    assert client.job["tour"]["Status"] in ("pending", "running")
    refused(nomad.api.exceptions.URLNotFoundNomadException, client.job.get_job, "none")
    running(client, "tour", 2)
    successful(client, "tour")
    changed = sleeper("tour", 2)
    changed["Job"]["Meta"] = {"version": "two"}
    client.job.register_job("tour", changed)
    assert len(client.job.get_versions("tour")["Versions"]) == 2
    successful(client, "tour")
    assert client.job.revert_job("tour", 0)["EvalID"]
    successful(client, "tour")
    assert client.job.get_summary("tour")["Summary"]["group"]["Running"] == 2
    assert client.job.evaluate_job("tour")["EvalID"]
    assert client.jobs.parse('job "x" { group "g" { task "t" { driver = "raw_exec" } } }', canonicalize=True)["ID"] == "x"
    assert [job["ID"] for job in client.jobs.get_jobs(prefix="to")] == ["tour"]


def allocations(client):
    allocation = running(client, "tour", 2)[0]["ID"]
    assert client.allocation.get_allocation(allocation)["JobID"] == "tour"
    assert allocation in client.allocation
    names = [file["Name"] for file in client.client.ls.list_files(allocation)]
    assert "alloc" in names and "main" in names, names
    assert client.client.cat.read_file(allocation, "/alloc/logs/main.stdout.0") == "hello\n"
    assert client.client.read_at.read_file_offset(allocation, 1, 3, "/alloc/logs/main.stdout.0") == "ell"
    assert "hello" in client.client.stream_logs.stream(allocation, "main", "stdout", plain=True)
    assert client.client.stat.stat_file(allocation, "/alloc")["IsDir"]
    until("the task is measured", lambda: "main" in client.client.allocation.read_allocation_stats(allocation)["Tasks"])
    assert client.client.stats.read_stats()["Memory"]["Total"] > 0
    client.client.allocation.signal_allocation(allocation, "SIGCONT", task="main")
    client.client.allocation.restart_allocation(allocation)
    until("the task has restarted", lambda: client.allocation[allocation]["TaskStates"]["main"]["Restarts"] == 1)
    assert client.allocation.stop_allocation(allocation)["EvalID"]
    running(client, "tour", 2)


def cluster(client):
    (node,) = client.nodes.get_nodes()
    assert client.node.get_node(node["ID"])["Status"] == "ready"
    client.node.eligible_node(node["ID"], ineligible=True)
    client.node.eligible_node(node["ID"], eligible=True)
    assert len(client.node.get_allocations(node["ID"])) >= 2
    assert client.status.leader.get_leader() and len(client.status.peers.get_peers()) == 1
    assert client.regions.get_regions() == ["global"]
    assert client.agent.get_agent()["config"]["Region"] == "global"
    assert client.agent.get_members()["Members"][0]["Status"] == "alive"
    assert client.operator.get_configuration()["Servers"][0]["Leader"]
    assert client.metrics.get_metrics()["Gauges"]
    assert client.search.search("tou", "jobs")["Matches"]["jobs"] == ["tour"]
    assert client.search.fuzzy_search("our", "jobs")["Matches"]["jobs"][0]["ID"] == "tour"
    assert isinstance(client.scaling.get_scaling_policies(), list)


def namespaces_and_variables(client):
    client.namespace.create_namespace({"Name": "team", "Description": "ours"})
    assert {space["Name"] for space in client.namespaces.get_namespaces()} == {"default", "team"}
    client.namespace.delete_namespace("team")
    client.variable.create_variable("app/config", {"Items": {"user": "python"}})
    created = client.variable.get_variable("app/config")
    assert created["Items"] == {"user": "python"}
    assert [row["Path"] for row in client.variables.get_variables(prefix="app")] == ["app/config"]
    client.variable.delete_variable("app/config", cas=created["ModifyIndex"])


def events(client):
    stream, stop, queue = client.event.stream.get_stream(topic={"Job": "*"})
    stream.start()
    client.job.register_job("event", sleeper("event", 0))
    while True:
        event = queue.get(timeout=60)
        if any(one["Key"] == "event" for one in event.get("Events", [])):
            break
    stop.set()


def endings(client):
    deployment = client.job.get_deployment("tour")["ID"]
    assert client.deployment.get_deployment(deployment)["JobID"] == "tour"
    assert len(client.deployment.get_deployment_allocations(deployment)) >= 2
    client.job.deregister_job("tour", purge=True)
    until("the job is gone", lambda: "tour" not in client.jobs)
    client.system.initiate_garbage_collection()
    client.system.reconcile_summaries()


def acl(port):
    closed = nomad.Nomad(host="127.0.0.1", port=port, timeout=30)
    refused(nomad.api.exceptions.URLNotAuthorizedNomadException, closed.jobs.get_jobs)
    root = closed.acl.generate_bootstrap()
    management = nomad.Nomad(host="127.0.0.1", port=port, token=root["SecretID"], timeout=30)
    rules = 'namespace "default" { policy = "read" }'
    management.acl.create_policy("reader", {"Name": "reader", "Rules": rules})
    assert management.acl.get_policy("reader")["Rules"] == rules
    token = management.acl.create_token({"Name": "tour", "Type": "client", "Policies": ["reader"]})
    reader = nomad.Nomad(host="127.0.0.1", port=port, token=token["SecretID"], timeout=30)
    assert reader.jobs.get_jobs() == []
    refused(nomad.api.exceptions.URLNotAuthorizedNomadException, reader.job.register_job, "x", sleeper("x", 1))
    assert reader.acl.get_self_token()["AccessorID"] == token["AccessorID"]
    assert len(management.acl.get_tokens()) == 2
    management.acl.delete_token(token["AccessorID"])
    refused(nomad.api.exceptions.URLNotAuthorizedNomadException, reader.jobs.get_jobs)


if __name__ == "__main__":
    open_client = nomad.Nomad(host="127.0.0.1", port=int(sys.argv[1]), timeout=30)
    for part in (jobs, allocations, cluster, namespaces_and_variables, events, endings):
        part(open_client)
    acl(int(sys.argv[2]))
    print("ok")
