import { createContext } from "preact";
import { useContext, useLayoutEffect, useState } from "preact/hooks";
import { isMoney, withoutDollars } from "../lib/money";
import { Field, type FieldProps, Lines } from "./Fields";

/** Tells the enclosing dialog of a mistake that the node would accept. Returns the function that takes it back. */
export const ReportMistake = createContext<(message: string) => () => void>(() => () => undefined);

/** The node reads a bare number as seconds, which is seldom what a person means. */
export function DurationField(props: FieldProps) {
  const report = useContext(ReportMistake);
  const text = props.value.trim();
  const mistake =
    Number(text) > 0 && `${props.label} needs a unit, such as ${text}m for minutes or ${text}h for hours.`;
  useLayoutEffect(() => (mistake ? report(mistake) : undefined), [mistake]);
  return <Field {...props} />;
}

/** Money may be typed as it is shown: "$1,250.50". The field keeps that text, and the form gets the plain number. */
export function AmountField({
  unit,
  isList,
  value,
  onChange,
  ...props
}: FieldProps & { unit: string; isList?: boolean }) {
  const [typed, setTyped] = useState(value);
  const plain = isMoney(unit) ? withoutDollars : String;
  const type = (text: string) => {
    setTyped(text);
    onChange(plain(text));
  };
  const Input = isList ? Lines : Field;
  return <Input {...props} value={plain(typed) === value ? typed : value} onChange={type} />;
}
