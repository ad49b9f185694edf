import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { getCACertificates, setDefaultCACertificates } from "node:tls";
import { promisify } from "node:util";

const running = new Set<Node>();
process.on("exit", () => running.forEach((node) => node.abandon()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

export interface Certificate {
  certificate: string;
  key: string;
  ca: string;
}

async function freeAddress(): Promise<string> {
  await using server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A `quorate dev` on free ports, with a data directory of its own. */
export class Node {
  private readonly directory = mkdtempSync(join(tmpdir(), "quorate-web-"));
  private readonly flags: string[];
  private date?: string;
  private child?: ChildProcess;
  private log = "";
  private clientAddress = "127.0.0.1:0";
  private httpAddress = "127.0.0.1:0";
  private scheme = "http";

  /** Sent with each `call`. */
  token = "";

  /** With a `date`, its clock starts there. */
  constructor(flags: string[] = [], date?: string) {
    this.flags = flags;
    this.date = date;
  }

  get origin(): string {
    return `${this.scheme}://${this.httpAddress}`;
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
    await this.startConfigured(1, "127.0.0.1:0", sections, "/ready");
  }

  /** Goes on with TLS, under a certificate from `issueCertificate`. From then on `shell` cannot reach it. */
  async restartWithTls({ certificate, key, ca }: Certificate, sections: string): Promise<void> {
    setDefaultCACertificates([...getCACertificates(), readFileSync(ca, "utf8")]);
    this.scheme = "https";
    await this.restartWith(`[tls]\ncertificate = "${certificate}"\nkey = "${key}"\nca = "${ca}"\n${sections}`);
  }

  /** The files of a certificate for this node and for 127.0.0.1. */
  async issueCertificate(): Promise<Certificate> {
    const out = join(this.directory, "tls");
    await this.shell(`quorate cluster new --name quorate-dev --nodes 127.0.0.1 -o ${out}`);
    return { certificate: join(out, "node1/node.pem"), key: join(out, "node1/node.key"), ca: join(out, "ca.pem") };
  }

  /** Replaces the ledgers of running nodes by that of one cluster, at the same addresses. */
  static async formCluster(...nodes: [Node, ...Node[]]): Promise<void> {
    const peers = await Promise.all(nodes.map(freeAddress));
    const members = nodes.map(
      ({ clientAddress }, index) =>
        `[[members]]\nnode_id = ${index + 1}\nclient_address = "${clientAddress}"\npeer_address = "${peers[index]}"`,
    );
    const restart = async (node: Node, index: number) => {
      await node.kill();
      rmSync(join(node.directory, "data"), { recursive: true });
      await node.startConfigured(index + 1, peers[index] ?? "", members.join("\n"), "/health");
    };
    await Promise.all(nodes.map(restart));
    await nodes[0].shell("quorate cluster init");
  }

  /** Returns once the path `probe` succeeds. */
  private async startConfigured(id: number, peer: string, sections: string, probe: string): Promise<void> {
    const file = join(this.directory, "node.toml");
    const listen = { client: this.clientAddress, peer, http: this.httpAddress };
    const ports = Object.entries(listen).map(([name, address]) => `${name}.listen = "${address}"`);
    writeFileSync(
      file,
      ['cluster = "quorate-dev"', `node_id = ${id}`, "disk.reserve_bytes = 0", ...ports, sections].join("\n"),
    );
    const child = this.launch(["start", "--config", file]);
    while (!(await fetch(this.origin + probe).catch(() => undefined))?.ok) {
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
