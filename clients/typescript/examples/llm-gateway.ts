// An LLM gateway: it holds the worst case of a completion in the overdraft mode, calls the model, and commits the real use.
// It needs a key with the role `gateway`, the resources of docs/guides/llm-gateway.md, and prices by model
// (docs/reference/cost.md).
import { type Client, RejectionError } from "@quorate/client";
import { Mode } from "@quorate/client/v1/command";

export interface Completion {
  text: string;
  /** The model that answered, which differs after a fallback. */
  model: string;
  inputTokens: number;
  outputTokens: number;
}

export type Provider = (model: string, prompt: string, maxTokens: number) => Promise<Completion>;

export type Reply =
  { status: 200; text: string; costUsd: string; billed: boolean } | { status: 429; explanation: string };

const CHARACTERS_PER_TOKEN = 4;
// A shorter answer is of no use.
const MIN_OUTPUT_TOKENS = 16;
// A call waits this long for the running calls that have overdrawn its budget.
const WAIT_MS = 60_000;

// Prices select by `model` and the guide's caps by `model_group`. This gateway has one name for both.
const labelsOf = (model: string) => ({ model, model_group: model });

export class Gateway {
  private readonly client: Client;
  private readonly provider: Provider;

  constructor(client: Client, provider: Provider) {
    this.client = client;
    this.provider = provider;
  }

  /** Completes a prompt at the expense of `scope`. If the model fails, the hold is released. */
  async complete(scope: string, model: string, prompt: string, maxTokens: number): Promise<Reply> {
    const line = (resource: string, amount: number) => ({ scope, resource, amount: String(amount) });
    const worstCase = [
      line("input_tokens", Math.floor(prompt.length / CHARACTERS_PER_TOKEN) + 1),
      { ...line("output_tokens", maxTokens), minimum: String(Math.min(MIN_OUTPUT_TOKENS, maxTokens)) },
      line("api_calls", 1),
    ];
    try {
      await using hold = await this.client.hold({
        mode: Mode.OVERDRAFT,
        lines: worstCase,
        optionalResources: ["api_calls"],
        labels: labelsOf(model),
        waitMs: WAIT_MS,
      });
      const outputLimit = Number(hold.covered.output_tokens ?? maxTokens);
      // The call ignores hold.signal: its use is charged even if the hold expires meanwhile.
      const { text, ...used } = await this.provider(model, prompt, outputLimit);
      if (!hold.granted) return { status: 200, text, costUsd: "0", billed: false };
      const lines = [
        line("input_tokens", used.inputTokens),
        line("output_tokens", used.outputTokens),
        line("api_calls", 1),
      ];
      const { charged } = await hold.commit({ lines, labels: labelsOf(used.model), actual: true });
      return { status: 200, text, costUsd: charged || "0", billed: true };
    } catch (error) {
      if (error instanceof RejectionError && ["DENIED", "WAIT_EXPIRED"].includes(error.reason))
        return { status: 429, explanation: error.message };
      throw error;
    }
  }
}
