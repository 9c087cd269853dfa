name: shop
include:
  - db/compose.yaml
  - { path: [cache.yaml, db/more.yaml], project_directory: base, env_file: db/other.env }
services:
  web:
    extends: { file: base/common.yaml, service: app }
    command: [serve, --debug]
    environment: { A: "1", B: "1", GONE: "1" }
    ports: ["80:80", "9229:9229"]
    volumes: ["./src:/app", "./static:/static:ro"]
    depends_on: { db: { condition: service_healthy }, cache: { condition: service_started, required: false } }
    dns: 192.0.2.1
    cap_add: [CHOWN]
    group_add: [audio, video]
    deploy: { resources: { reservations: { devices: [{ count: 1, capabilities: [gpu] }] } } }
    labels: [a=1]
    extra_hosts: ["b:192.0.2.1"]
    healthcheck: { test: [CMD, a], interval: 5s }
    logging: { driver: json-file, options: { max-size: 1m } }
    ulimits: { nofile: { soft: 1, hard: 2 } }
    read_only: true
    tmpfs: /tmp
    networks: { default: { aliases: [a] } }
  worker:
    extends: web
    ports: !reset []
  debug: { image: debug }
  tool: { extends: cache }
  db: { environment: [OWN=1], volumes: ["./dumps:/dumps"] }
  listed: { image: a, environment: [A=1, B=1], labels: [A=1] }
  mapped: { image: a, environment: { A: "1", B: "1" } }
  from-list: { extends: listed, environment: { A: !reset null } }
  from-map: { extends: mapped }
  merged: { extends: mapped, environment: { C: "1" } }
