/**
 * The maximum characters of client input echoed in an error message, which must fit in a Kafka protocol
 * string.
 */
const LENGTH_MAX = 255

/** Truncates a client-supplied name so that an error message can include it. */
export function truncateForMessage(name: string): string {
  return name.length > LENGTH_MAX ? `${name.slice(0, LENGTH_MAX)}…` : name
}
