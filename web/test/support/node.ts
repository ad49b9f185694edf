import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

const running = new Set<Node>();
process.on("exit", () => running.forEach((node) => node.abandon()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** A `quorate dev` on free ports, with a data directory of its own. */
export class Node {
  private readonly directory = mkdtempSync(join(tmpdir(), "quorate-web-"));
  private child?: ChildProcess;
  private clientAddress = "127.0.0.1:0";
  private httpAddress = "127.0.0.1:0";

  constructor(private readonly flags: string[] = []) {}

  get origin(): string {
    return `http://${this.httpAddress}`;
  }

  /** After `kill`, starts it again with the same data and addresses. */
  async start(): Promise<void> {
    const program = process.env.QUORATE_BIN;
    assert(program, "QUORATE_BIN is not set: run scripts/web.sh test PROGRAM");
    const listen = ["--client-listen", this.clientAddress, "--http-listen", this.httpAddress];
    const child = spawn(program, ["dev", "--data-dir", join(this.directory, "data"), ...listen, ...this.flags], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.child = child;
    running.add(this);
    let log = "";
    child.stderr.on("data", (chunk: Buffer) => (log = (log + chunk.toString()).slice(-4000)));
    await new Promise<void>((resolve, reject) => {
      child.on("error", reject);
      child.on("close", () => reject(new Error(`quorate dev ended before it was ready:\n${log}`)));
      createInterface(child.stdout).on("line", (line) => {
        this.clientAddress = /ready at ([\d.]+:\d+)/.exec(line)?.[1] ?? this.clientAddress;
        const address = /Dashboard: +http:\/\/([^/]+)\//.exec(line)?.[1];
        if (!address) return;
        this.httpAddress = address;
        resolve();
      });
    });
  }

  async kill(): Promise<void> {
    if (this.child?.kill("SIGKILL")) await once(this.child, "exit");
  }

  async stop(): Promise<void> {
    await this.kill();
    this.abandon();
  }

  abandon(): void {
    this.child?.kill("SIGKILL");
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 3 });
    running.delete(this);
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
