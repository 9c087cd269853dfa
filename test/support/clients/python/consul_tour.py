"""The py-consul client as people use it. It ends with "ok", or with the first thing that was wrong.

Arguments: the ports of the Consul-compatible APIs of an agent without ACLs and of one with ACLs that is not bootstrapped yet.
"""

import base64
import sys
import threading
import time

import consul


def until(what, condition):
    end = time.monotonic() + 60
    while time.monotonic() < end:
        found = condition()
        if found:
            return found
        time.sleep(0.1)
    raise AssertionError(f"{what}: not within a minute")


def refused(kind, call, *arguments, **named):
    try:
        call(*arguments, **named)
    except kind:
        return
    raise AssertionError(f"{call} was not refused")


def keys(client):
    assert client.kv.put("tour/a", "one", flags=18446744073709551615)
    index, row = client.kv.get("tour/a")
    assert (row["Value"], row["Flags"]) == (b"one", 18446744073709551615), row
    assert client.kv.put("tour/a", "no", cas=0) is False
    assert client.kv.put("tour/a", "two", cas=row["ModifyIndex"])
    assert client.kv.put("tour/b/c", b"\x00\xff")
    _, rows = client.kv.get("tour/", recurse=True)
    assert [row["Value"] for row in rows] == [b"two", b"\x00\xff"], rows
    _, names = client.kv.get("tour/", keys=True, separator="/")
    assert names == ["tour/a", "tour/b/"], names
    seen = []
    index = client.kv.get("tour/a")[0]
    watch = threading.Thread(target=lambda: seen.append(client.kv.get("tour/a", index=index, wait="60s")))
    watch.start()
    client.kv.put("tour/a", "three")
    watch.join(60)
    assert seen[0][1]["Value"] == b"three", seen
    value = base64.b64encode(b"four").decode()
    results = client.txn.put([{"KV": {"Verb": "set", "Key": "tour/d", "Value": value}}])
    assert results["Errors"] is None, results
    assert client.kv.delete("tour/", recurse=True)
    assert client.kv.get("tour/", recurse=True)[1] is None


def locks(client):
    until("the node", lambda: client.catalog.nodes()[1])
    mine = client.session.create(name="mine", ttl=30, lock_delay=0)
    others = client.session.create(name="others", lock_delay=0, behavior="delete")
    assert client.kv.put("lock", "mine", acquire=mine)
    assert client.kv.put("lock", "others", acquire=others) is False
    assert client.session.renew(mine)["ID"] == mine
    assert client.kv.put("lock", "free", release=mine)
    assert client.kv.put("lock", "others", acquire=others)
    assert client.session.destroy(others)
    assert client.kv.get("lock")[1] is None
    assert len(client.session.list()[1]) == 1
    client.session.destroy(mine)
    refused(consul.NotFound, client.session.renew, mine)


def services(client):
    check = consul.Check.ttl("60s")
    assert client.agent.service.register("web", service_id="web-1", port=80, tags=["a"], check=check)
    assert "web-1" in client.agent.services()
    client.agent.check.ttl_pass("service:web-1", notes="fine")
    passing = until("the service", lambda: client.health.service("web", passing=True)[1])
    assert passing[0]["Service"]["Port"] == 80, passing
    assert client.catalog.service("web", tag="a")[1][0]["ServiceID"] == "web-1"
    client.agent.check.ttl_fail("service:web-1", notes="ill")
    until("the ill service to be left out", lambda: not client.health.service("web", passing=True)[1])
    assert any(row["ServiceID"] == "web-1" for row in client.health.state("critical")[1])
    client.agent.service.maintenance("web-1", True, "repair")
    client.agent.service.maintenance("web-1", False)
    client.agent.check.ttl_pass("service:web-1")
    until("the service to be well", lambda: client.health.service("web", passing=True)[1])
    query = client.query.create("web", name="find-web")
    assert client.query.execute("find-web")["Nodes"][0]["Service"]["ID"] == "web-1"
    client.query.delete(query["ID"])
    assert client.agent.service.deregister("web-1")
    until("the service to go", lambda: not client.catalog.service("web")[1])
    assert client.catalog.register("outside", "10.0.0.1", service={"service": "db", "port": 5432})
    assert client.catalog.node("outside")[1]["Services"]["db"]["Port"] == 5432
    assert client.catalog.deregister("outside")
    assert client.catalog.node("outside")[1] is None


def cluster(client):
    assert client.status.leader() and len(client.status.peers()) == 1
    assert client.catalog.datacenters() == ["global"]
    assert client.agent.self()["Config"]["Server"] is True
    assert client.agent.members()[0]["Status"] == 1
    assert client.operator.raft_config()["Servers"][0]["Leader"] is True
    assert client.operator.autopilot_configuration()["CleanupDeadServers"] in (True, False)
    fired = client.event.fire("deploy", body="now")
    assert any(event["ID"] == fired["ID"] for event in client.event.list("deploy")[1])
    client.kv.put("kept", "before")
    archive = client.snapshot.save()
    client.kv.put("kept", "after")
    client.snapshot.restore(archive)
    assert client.kv.get("kept", consistency="consistent")[1]["Value"] == b"before"


def acl(port):
    root = consul.Consul(port=port).acl.bootstrap()["SecretID"]
    client = consul.Consul(port=port, token=root)
    policy = client.acl.policy.create("app", rules={"key_prefix": {"app/": {"policy": "write"}}})
    role = client.acl.role.create("apps", policies_id=[policy["ID"]])
    token = client.acl.token.create(description="of the app", roles_id=[role["ID"]])
    assert [row["Name"] for row in token["Roles"]] == ["apps"], token
    app = consul.Consul(port=port, token=token["SecretID"])
    assert app.acl.token.read_self()["AccessorID"] == token["AccessorID"]
    assert app.kv.put("app/a", "1")
    refused(consul.ACLPermissionDenied, app.kv.put, "other", "1")
    refused(consul.ACLPermissionDenied, app.acl.policy.list)
    client.kv.put("other", "1")
    assert app.kv.get("", keys=True)[1] == ["app/a"]
    assert client.acl.policy.read(policy["ID"])["Rules"].startswith('{"key_prefix"')
    copy = client.acl.token.clone(token["AccessorID"], description="again")
    assert copy["Roles"] == token["Roles"]
    assert {row["Description"] for row in client.acl.token.list()} >= {"of the app", "again"}
    client.acl.policy.update(policy["ID"], "app", rules={"key_prefix": {"app/": {"policy": "read"}}})
    refused(consul.ACLPermissionDenied, app.kv.put, "app/a", "2")
    assert client.acl.token.delete(token["AccessorID"])
    refused(consul.ACLPermissionDenied, app.kv.get, "app/a")
    assert client.acl.role.delete(role["ID"]) and client.acl.policy.delete(policy["ID"])


def main():
    plain = consul.Consul(port=int(sys.argv[1]))
    for part in (keys, locks, services, cluster):
        part(plain)
    acl(int(sys.argv[2]))
    print("ok")


main()
