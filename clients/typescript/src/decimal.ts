// Exact arithmetic on amounts, which messages carry as decimal strings.

export type DecimalLike = Decimal | string | bigint | number;

export class Decimal {
  private constructor(
    private readonly units: bigint,
    private readonly scale: number,
  ) {}

  /** A number must be a safe integer: any other may have been rounded already. */
  static from(value: DecimalLike): Decimal {
    if (value instanceof Decimal) return value;
    if (typeof value === "number" && !Number.isSafeInteger(value)) {
      throw new TypeError(`${value} is not a safe integer: write the amount as a string`);
    }
    const [, whole, fraction = ""] = /^(-?\d+)(?:\.(\d+))?$/.exec(String(value)) ?? [];
    if (whole === undefined) throw new TypeError(`"${value}" is not a decimal such as "0.25"`);
    return new Decimal(BigInt(whole + fraction), fraction.length);
  }

  plus(value: DecimalLike): Decimal {
    const other = Decimal.from(value);
    const scale = Math.max(this.scale, other.scale);
    const scaled = (term: Decimal) => term.units * 10n ** BigInt(scale - term.scale);
    return new Decimal(scaled(this) + scaled(other), scale);
  }

  minus(value: DecimalLike): Decimal {
    return this.plus(Decimal.from(value).times(-1));
  }

  times(value: DecimalLike): Decimal {
    const other = Decimal.from(value);
    return new Decimal(this.units * other.units, this.scale + other.scale);
  }

  /** -1, 0 or 1, as this is less than, equal to or greater than `value`. */
  compare(value: DecimalLike): number {
    return Math.sign(Number(this.minus(value).units));
  }

  toString(): string {
    const digits = String(this.units)
      .replace("-", "")
      .padStart(this.scale + 1, "0");
    const point = digits.length - this.scale;
    const fraction = digits.slice(point).replace(/0+$/, "");
    return `${this.units < 0n ? "-" : ""}${digits.slice(0, point)}${fraction && "."}${fraction}`;
  }

  toJSON(): string {
    return this.toString();
  }
}
