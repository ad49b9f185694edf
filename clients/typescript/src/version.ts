// The request fields that an older node would silently ignore.
import { type DescEnumValue, type DescField, getOption } from "@bufbuild/protobuf";
import { isReflectList, isReflectMessage, type ReflectMessage } from "@bufbuild/protobuf/reflect";
import { since, value_since } from "./gen/quorate/v1/options_pb.js";

/** The oldest cluster version that this client supports. */
export const OLDEST = 13;

// getOption decodes the option at every call.
const versions = new Map<DescField | DescEnumValue, number>();

function versionOf(desc: DescField | DescEnumValue): number {
  let version = versions.get(desc);
  if (version === undefined) {
    version = desc.kind === "field" ? getOption(desc, since) : getOption(desc, value_since);
    versions.set(desc, version);
  }
  return version;
}

interface Requirement {
  version: number;
  name: string;
}

/** The newest field that is set, at any depth. */
export function newestField(message: ReflectMessage, newest: Requirement = { version: OLDEST, name: "" }): Requirement {
  for (const field of message.fields) {
    if (!message.isSet(field)) continue;
    const version = versionOf(field);
    if (version > newest.version) newest = { version, name: `${message.desc.name}.${field.name}` };
    const value = message.get(field);
    for (const item of isReflectList(value) ? value : [value]) {
      if (isReflectMessage(item)) newest = newestField(item, newest);
      const known = field.enum?.values.find(({ number }) => number === item);
      if (known && versionOf(known) > newest.version) newest = { version: versionOf(known), name: known.name };
    }
  }
  return newest;
}
