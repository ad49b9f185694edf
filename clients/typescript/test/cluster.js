// Drives the three real nodes of clients/conformance/cluster.py.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { env } from "node:process";
import { createInterface } from "node:readline";
import { Client } from "@quorate/client";

export const CONFORMANCE = `${env.QUORATE_ROOT}/clients/conformance`;

export class Cluster {
  async start() {
    this.process = spawn("python3", [`${CONFORMANCE}/cluster.py`, env.QUORATE_BIN], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    this.exited = once(this.process, "exit");
    this.lines = createInterface(this.process.stdout)[Symbol.asyncIterator]();
    Object.assign(this, await this.#read());
  }

  async command(line) {
    this.process.stdin.write(`${line}\n`);
    const answer = await this.#read();
    assert.ok(answer.ok, answer.error);
    this.leader = answer.leader ?? this.leader;
    return answer;
  }

  /** Its first endpoint is the leader, and it is closed with the test. */
  client(t, options = {}) {
    const endpoints = [...this.grpc.slice(this.leader - 1), ...this.grpc.slice(0, this.leader - 1)];
    const client = new Client({
      endpoints,
      tls: { ca: readFileSync(this.ca) },
      ...options,
      token: options.token ?? this.token,
    });
    t.after(() => client.close());
    return client;
  }

  async stop() {
    this.process.stdin.end();
    await this.exited;
  }

  async #read() {
    const { done, value } = await this.lines.next();
    assert.ok(!done, "cluster.py has exited");
    return JSON.parse(value);
  }
}
