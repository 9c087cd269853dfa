services:
  deep: { env_file: other.env, user: "${TAG:-none}" }
