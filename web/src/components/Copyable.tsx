import { useState } from "preact/hooks";

export function Copyable({ label, text }: { label: string; text: string }) {
  const [copied, setCopied] = useState<string>();
  const copy = () => void navigator.clipboard.writeText(text).then(() => setCopied(text));
  return (
    <section class="copyable" aria-label={label}>
      <h3>{label}</h3>
      {/* Plain HTTP has no clipboard; a click on the text selects it. */}
      {isSecureContext && (
        <button type="button" class="small" onClick={copy}>
          {copied === text ? "Copied" : "Copy"}
        </button>
      )}
      <pre tabIndex={0}>{text}</pre>
    </section>
  );
}
