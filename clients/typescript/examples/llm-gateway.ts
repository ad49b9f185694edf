// An LLM gateway: it holds the estimated cost of a completion, calls the model, and commits the real cost.
import { type Client, Decimal, RejectionError } from "@quorate/client";

export interface Completion {
  text: string;
  inputTokens: number;
  outputTokens: number;
}

/** The call to your provider. It should stop when `signal` aborts. */
export type Model = (prompt: string, maxTokens: number, signal: AbortSignal) => Promise<Completion>;

export type Reply =
  { status: 200; text: string; costUsd: string; billed: boolean } | { status: 429; explanation: string };

const USD_PER_INPUT_TOKEN = Decimal.from("0.000003");
const USD_PER_OUTPUT_TOKEN = Decimal.from("0.000015");
const CHARACTERS_PER_TOKEN = 4;

function cost(inputTokens: number, outputTokens: number): string {
  return USD_PER_INPUT_TOKEN.times(inputTokens).plus(USD_PER_OUTPUT_TOKEN.times(outputTokens)).toString();
}

export class Gateway {
  constructor(
    private readonly client: Client,
    private readonly model: Model,
  ) {}

  /** Completes a prompt at the expense of `scope`. If the model fails, the estimate is released. */
  async complete(scope: string, prompt: string, maxTokens: number): Promise<Reply> {
    const lines = (amount: string) => [{ scope, resource: "cost_usd", amount }];
    const estimate = cost(Math.ceil(prompt.length / CHARACTERS_PER_TOKEN), maxTokens);
    try {
      await using hold = await this.client.hold({ lines: lines(estimate) });
      const { text, inputTokens, outputTokens } = await this.model(prompt, maxTokens, hold.signal);
      const costUsd = cost(inputTokens, outputTokens);
      // Forced, because the money is spent even if the estimate was too low.
      const spend = { lines: lines(costUsd), force: true };
      if (hold.granted && costUsd !== "0") {
        await hold.commit({ ...spend, close: true }).catch((error: unknown) => {
          const isGone = error instanceof RejectionError && ["HOLD_CLOSED", "UNKNOWN_HOLD"].includes(error.reason);
          if (!isGone) throw error;
          return this.client.ledger.consume(spend);
        });
      }
      return { status: 200, text, costUsd, billed: hold.granted };
    } catch (error) {
      if (error instanceof RejectionError && error.reason === "DENIED")
        return { status: 429, explanation: error.message };
      throw error;
    }
  }
}
