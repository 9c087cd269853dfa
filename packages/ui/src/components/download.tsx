import { useAction } from "./dialog.js";
import { Problem } from "./states.js";

interface DownloadProps {
  readonly label?: string;
  /** The file name. */
  readonly name: string;
  /** Fetches the content. A plain link would not send the token. */
  readonly load: () => Promise<Blob>;
}

/** A button that saves something as a file. */
export function Download({ label = "Download", name, load }: DownloadProps) {
  const { busy, failure, start } = useAction(async () => {
    const url = URL.createObjectURL(await load());
    const link = document.createElement("a");
    link.href = url;
    link.download = name;
    link.click();
    setTimeout(() => URL.revokeObjectURL(url), 60_000);
  });
  return (
    <>
      <button type="button" disabled={busy} onClick={start}>
        {label}
      </button>
      {failure !== undefined && <Problem failure={failure} />}
    </>
  );
}
