"""Sends standard input to a model of the gateway at OPENAI_BASE_URL, as the user of OPENAI_API_KEY."""

import argparse
import sys
import uuid

import openai


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model")
    parser.add_argument("--times", type=int, default=1)
    options = parser.parse_args()
    prompt = sys.stdin.read()
    # The SDK would retry a 429, which does not fill a wallet.
    completions = openai.OpenAI(max_retries=0).chat.completions.with_raw_response
    for _ in range(options.times):
        # A provider would cache a repeated prompt, and charge less for it.
        content = f"[{uuid.uuid4().hex[:8]}]{prompt}"
        try:
            response = completions.create(
                model=options.model, messages=[{"role": "user", "content": content}], max_tokens=100
            )
        except openai.APIStatusError as error:
            sys.exit(f"{error.status_code}: {error.body.get('message') if isinstance(error.body, dict) else error}")
        group = response.headers["x-litellm-model-group"]
        budget = response.headers.get("x-quorate-remaining-budget")
        left = f" (${float(budget):.2f} left)" if budget else ""
        print(f"{group}{left}: {response.parse().choices[0].message.content}", flush=True)


if __name__ == "__main__":
    main()
