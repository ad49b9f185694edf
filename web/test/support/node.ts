import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

const running = new Set<Node>();
process.on("exit", () => running.forEach((node) => node.abandon()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** A `quorate dev` on free ports, with a data directory of its own. */
export class Node {
  private readonly directory = mkdtempSync(join(tmpdir(), "quorate-web-"));
  private readonly flags: string[];
  private date?: string;
  private child?: ChildProcess;
  private log = "";
  private clientAddress = "127.0.0.1:0";
  private httpAddress = "127.0.0.1:0";

  /** Sent with each `call`. */
  token = "";

  /** With a `date`, its clock starts there. */
  constructor(flags: string[] = [], date?: string) {
    this.flags = flags;
    this.date = date;
  }

  get origin(): string {
    return `http://${this.httpAddress}`;
  }

  private launch(args: string[]) {
    const program = process.env.QUORATE_BIN;
    assert(program, "QUORATE_BIN is not set: run scripts/web.sh test PROGRAM");
    const line = [...(this.date ? [this.date, program] : []), ...args, "--data-dir", join(this.directory, "data")];
    const child = spawn(this.date ? "datefudge" : program, line, { stdio: ["ignore", "pipe", "pipe"] });
    this.child = child;
    running.add(this);
    child.stderr.on("data", (chunk: Buffer) => (this.log = (this.log + chunk.toString()).slice(-4000)));
    return child;
  }

  /** After `kill`, starts it again with the same data and addresses. */
  async start(): Promise<void> {
    const listen = ["--client-listen", this.clientAddress, "--http-listen", this.httpAddress];
    const child = this.launch(["dev", ...listen, ...this.flags]);
    await new Promise<void>((resolve, reject) => {
      child.on("error", reject);
      child.on("close", () => reject(new Error(`quorate dev ended before it was ready:\n${this.log}`)));
      createInterface(child.stdout).on("line", (line) => {
        this.clientAddress = /ready at ([\d.]+:\d+)/.exec(line)?.[1] ?? this.clientAddress;
        const address = /Dashboard: +http:\/\/([^/]+)\//.exec(line)?.[1];
        if (!address) return;
        this.httpAddress = address;
        resolve();
      });
    });
  }

  /** Goes on with the right clock, which changes through `shell` need. */
  async restartToday(): Promise<void> {
    await this.kill();
    this.date = undefined;
    await this.start();
  }

  /** Goes on as a `quorate start` with these sections, because `quorate dev` reads no configuration. */
  async restartWith(sections: string): Promise<void> {
    await this.kill();
    const file = join(this.directory, "node.toml");
    const listen = { client: this.clientAddress, peer: "127.0.0.1:0", http: this.httpAddress };
    const ports = Object.entries(listen).map(([name, address]) => `${name}.listen = "${address}"`);
    writeFileSync(
      file,
      ['cluster = "quorate-dev"', "node_id = 1", "disk.reserve_bytes = 0", ...ports, sections].join("\n"),
    );
    const child = this.launch(["start", "--config", file]);
    while (!(await fetch(`${this.origin}/ready`).catch(() => undefined))?.ok) {
      assert(child.exitCode === null && !child.signalCode, `quorate start ended before it was ready:\n${this.log}`);
      await sleep(50);
    }
  }

  async kill(): Promise<void> {
    if (this.child?.kill("SIGKILL")) await once(this.child, "exit");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill();
    this.abandon();
  }

  abandon(): void {
    this.child?.kill("SIGKILL");
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 });
    running.delete(this);
  }

  /** Runs a line of shell in which `quorate` talks to this node, and returns its output. */
  async shell(line: string): Promise<string> {
    const { QUORATE_BIN, PATH } = process.env;
    const env = {
      QUORATE_BIN,
      PATH,
      HOME: this.directory,
      QUORATE_ENDPOINTS: this.clientAddress,
      QUORATE_TOKEN: this.token,
    };
    const script = `quorate() { "$QUORATE_BIN" --timeout 2m "$@"; }\n${line}`;
    return (await promisify(execFile)("sh", ["-ec", script], { env })).stdout;
  }

  /** Calls the API, and fails unless it succeeds or answers with the `status` given. */
  async call<T>(
    method: string,
    path: string,
    body?: object,
    options: { status?: number; actor?: string } = {},
  ): Promise<T> {
    const response = await fetch(`${this.origin}/api/v1${path}`, {
      method,
      body: body && JSON.stringify(body),
      headers: {
        "Content-Type": "application/json",
        ...(this.token && { Authorization: `Bearer ${this.token}` }),
        "Quorate-Actor-Bin": Buffer.from(options.actor ?? "scheduler").toString("base64"),
      },
    });
    const text = await response.text();
    assert(
      options.status ? response.status === options.status : response.ok,
      `${method} ${path}: ${response.status} ${text}`,
    );
    return JSON.parse(text) as T;
  }
}
