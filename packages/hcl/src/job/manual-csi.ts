/** The blocks for CSI plugins and volumes. */
export const CSI_BLOCKS_MANUAL = {
  mount_options: {
    parentBlocks: "`volume`",
    about: "How a [CSI volume](../csi.md) is mounted.",
    fields: {
      fs_type: ["the volume's", "The file system, such as `ext4`."],
      mount_flags: ["the volume's", "Flags such as `noatime`. Everyone who can read the job sees them."],
    },
  },
  csi_plugin: {
    parentBlocks: "`task`",
    about: "The task is a [CSI plugin](../csi.md#running-a-plugin).",
    fields: {
      id: ["", "The name by which volumes refer to the plugin."],
      type: ["", "`controller`, `node` or `monolith`."],
      mount_dir: ["`/csi`", "The directory in which the task listens on `csi.sock`."],
      stage_publish_base_dir: ["`/local/csi`", "The directory below which it mounts volumes."],
      health_timeout: ["`30s`", "The task fails if the plugin is not healthy by then."],
    },
  },
} as const;
