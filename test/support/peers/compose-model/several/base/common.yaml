services:
  app:
    extends: { file: ../db/deep.yaml, service: deep }
    build: .
    volumes: ["./conf:/conf"]
  plain: { build: { target: plain } }
  unused: { environment: [A=1] }
