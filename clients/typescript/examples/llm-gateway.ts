// An LLM gateway: it holds the estimated tokens of a completion, calls the model, and commits the real ones.
// It needs a key with the role `gateway`, the resources of docs/guides/llm-gateway.md, and prices by model
// (docs/reference/cost.md).
import { type Client, RejectionError } from "@quorate/client";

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

// Prices select by `model` and the guide's caps by `model_group`. This gateway has one name for both.
const labelsOf = (model: string) => ({ model, model_group: model });

export class Gateway {
  private readonly client: Client;
  private readonly provider: Provider;

  constructor(client: Client, provider: Provider) {
    this.client = client;
    this.provider = provider;
  }

  /** Completes a prompt at the expense of `scope`. If the model fails, the estimate is released. */
  async complete(scope: string, model: string, prompt: string, maxTokens: number): Promise<Reply> {
    const tokens = (input: number, output: number) => [
      { scope, resource: "input_tokens", amount: String(input) },
      { scope, resource: "output_tokens", amount: String(output) },
    ];
    const estimate = tokens(Math.floor(prompt.length / CHARACTERS_PER_TOKEN) + 1, maxTokens);
    try {
      await using hold = await this.client.hold({ lines: estimate, labels: labelsOf(model) });
      // The call ignores hold.signal: its use is charged even if the hold expires meanwhile.
      const { text, ...used } = await this.provider(model, prompt, maxTokens);
      if (!hold.granted) return { status: 200, text, costUsd: "0", billed: false };
      const lines = tokens(used.inputTokens, used.outputTokens);
      const { charged } = await hold.commit({ lines, labels: labelsOf(used.model), actual: true });
      return { status: 200, text, costUsd: charged || "0", billed: true };
    } catch (error) {
      if (error instanceof RejectionError && error.reason === "DENIED")
        return { status: 429, explanation: error.message };
      throw error;
    }
  }
}
