# YAML as Compose reads it, interpolation, and env files.
version: "3.8"
name: Tricky.${NAME:-App}
x-first: &first { A: first, DATE: 2026-01-02 }
x-second: &second { A: second, B: second }
services:
  numbers:
    image: app
    environment:
      { a: 010, b: 0o10, c: 0x1F, d: 1_000, e: 1.10, f: 1e3, g: yes, h: True, i: 22:22, j: 089, k: 0b11, l: +5,
    m: 12345678901234567890, n: 123456789012345678901234, o: .5, p: ~, q: 1000000.0, r: 0.00001, s: -0,
    t: !!str 010, u: !!binary aGk=, v: 2026-1-2 3:4:5.50, w: 2026-13-01, x: 2026-01-02T03:04:05+02:00, y: .1_ }
    privileged: yes
    init: "false"
    cpus: 0.333333333333
  merged:
    image: app
    environment:
      <<: [*first, *second]
      B: own
      GONE: !reset null
    ports: !reset [80]
    user: "two
  lines"#comment
  variables:
    image: app:${SET}
    env_file: [quoting.env, { path: quoting.env, required: true }, { path: absent.env, required: false }]
    environment:
      - SET
      - UNSET
      - OWN=own
      - A=${UNSET:-${EMPTY:-${SET:+{x}}}} ${EMPTY-unused}${EMPTY+plus} $SET$UNSET $$SET $1 $
      - B=${UNSET:-{{.Name}}} ${SET:?} ${COMPOSE_PROJECT_NAME} $PWD
      - OWN=last
  raw:
    image: app
    env_file: [{ path: raw.env, format: raw }]
    label_file: quoting.env
    labels: [PLAIN=own, bare]
    hostname: |
      no line end