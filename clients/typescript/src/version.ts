// The cluster version that a request needs. An older node would silently ignore the fields that it does not know.
import { type DescEnumValue, type DescField, getOption } from "@bufbuild/protobuf";
import { isReflectList, isReflectMessage, type ReflectMessage } from "@bufbuild/protobuf/reflect";
import { RejectionError } from "./errors.js";
import { since, value_since } from "./gen/quorate/v1/options_pb.js";

/** The oldest cluster version that this client supports. */
export const OLDEST = 16;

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

export interface Requirement {
  version: number;
  name: string;
}

/** `actual` is 0 for a release that reports no version. */
export function upgradeRequired({ version, name }: Requirement, actual: number): RejectionError {
  const message =
    `${name} needs cluster version ${version} and the cluster is at ${actual || "an older one"}; ` +
    "when every member runs a release that supports it, run: quorate cluster upgrade";
  return new RejectionError("UPGRADE_REQUIRED", message, undefined, {});
}

/** The newest field that is set, at any depth, unless `newest` needs as much. */
export function newestField(message: ReflectMessage, newest: Requirement): Requirement {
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
