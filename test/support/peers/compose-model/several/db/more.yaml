services:
  cache: { volumes: ["./b:/b"] }
