services:
  web:
    image: web:2
    build: !reset null
    command: serve
    environment: { B: "2", C: "${TAG:-none}", GONE: !reset null }
    ports: !override ["443:443"]
    volumes: ["./built:/app:ro"]
    depends_on: [db]
    dns: [192.0.2.1, 192.0.2.2]
    cap_add: [CHOWN, KILL]
    group_add: [video, render, render]
    deploy: { resources: { reservations: { devices: [{ capabilities: [gpu], count: 1 }] } } }
    labels: { b: "2" }
    extra_hosts: ["b:192.0.2.1", "a:192.0.2.2"]
    healthcheck: { test: b }
    logging: { driver: local, options: { max-file: "2" } }
    ulimits: { nofile: 5 }
    read_only: false
    tmpfs: [/tmp, /run]
    networks: [default, back]
  worker:
    build: { target: production }
    depends_on: { cache: { condition: service_healthy }, db: { restart: true, condition: service_healthy } }
    logging: { options: { max-file: "2" } }
  listed: { environment: { A: !reset null, C: "2" }, labels: { A: !reset null } }
  mapped: { environment: [!reset A] }
  from-map: { environment: { A: !reset null } }
  merged: { environment: { A: !reset null } }
  debug: !reset null
  cache:
  db: { restart: always }
  extra: { extends: { file: base/common.yaml, service: plain } }
networks:
  back:
volumes:
  data: { labels: [kept=yes] }
