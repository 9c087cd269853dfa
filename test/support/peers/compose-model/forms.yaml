# Short forms, defaults, implied dependencies, profiles, `extends` and a second document.
services:
  web:
    image: web
    build: { context: ./web, args: [SET, UNSET, A=1], secrets: [key] }
    command: a "b c" 'd\e' f\ g "" $$(h i) `j "k` "l\n" 2>/dev/null
    entrypoint: ""
    ports:
      - 80
      - 80
      - 8-10:8-10/UDP
      - "[::1]:81:81"
      - 127.0.0.1::82
      - 8000-8010:83
      - { target: "84", published: 84, mode: host }
    expose: [80, 81/udp]
    volumes:
      - ./a/../b/:/b/:ro,z
      - ~/c:/c:rshared
      - data:/data:nocopy
      - /anonymous
      - ./replaced:/same
      - device:/same
      - v:/drive
      - { type: tmpfs, target: /t, tmpfs: { size: 1m, mode: 0755 } }
      - { type: bind, source: q, target: /q, bind: { create_host_path: false } }
    devices: [/dev/a, "/dev/b:/dev/c:r"]
    links: ["db:postgres"]
    depends_on: { off: { condition: service_healthy, required: false } }
    healthcheck: { test: a b, interval: 90s, retries: "0", timeout: 0.5s, start_period: 1w1d }
    mem_limit: 1.5 GiB
    memswap_limit: -1
    ulimits: { nofile: { soft: 1, hard: "2" }, nproc: 5, core: 0 }
    extra_hosts: ["b=[::1]", "a:10.0.0.1,10.0.0.2"]
    dns: ""
    tmpfs: /run
    secrets: [key, { source: token, target: t, mode: 0440 }]
    configs: [{ source: text, mode: "644" }]
    logging: { driver: local, options: { max-file: 3 } }
    pull_policy: if_not_present
    gpus: all
  db:
    image: db
    scale: 2
    deploy: { resources: { limits: { cpus: "0.5", memory: 1g } }, update_config: { parallelism: 0, delay: 0s } }
    networks: { back: { aliases: [pg] }, old: }
    environment: [A=base, B=base]
    command: [base]
    read_only: true
    cap_add: [CHOWN]
    dns_search: a
  replica:
    extends: db
    environment: { B: own }
    command: own
    read_only: false
    cap_add: [CHOWN, KILL]
    dns_search: !override [b]
    networks: [back]
  sidecar:
    image: sidecar
    profiles: [on]
    network_mode: service:web
    volumes_from: ["db:ro"]
    develop: { watch: [{ path: ./src, action: rebuild }] }
  off: { image: off, profiles: [off], volumes: ["unused:/a"] }
volumes:
  data:
  unused:
  device: { driver: local, driver_opts: { o: bind, type: none, device: ./device } }
networks:
  back: { internal: true, ipam: { config: [{ subnet: 10.1.0.0/24 }] } }
  old: { external: { name: shared } }
secrets:
  key: { file: ./raw.env }
  token: { environment: SET }
configs:
  text: { content: "$${kept} ${SET}" }
---
services:
  web:
    ports: [85]
    expose: !reset []
