name: other
services:
  db:
    image: db:${TAG}-${SET}-${COMPOSE_PROJECT_NAME}
    build: { target: db }
    environment: [TAG]
    volumes: ["data:/data", "./init:/init"]
    secrets: [password]
volumes:
  data: { driver: local, driver_opts: { type: none, o: bind, device: ./data } }
secrets:
  password: { file: ./password }
