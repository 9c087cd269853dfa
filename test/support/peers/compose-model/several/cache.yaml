services:
  cache: { image: "cache:${TAG}", volumes: ["./a:/a"] }
