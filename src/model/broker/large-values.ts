/** The default of `service.value.bytes.max`, which limits a job's payload, a job's result and a Redis value. */
export const VALUE_BYTES_DEFAULT = 16 * 1024 * 1024
/** The highest value of `service.value.bytes.max`. */
export const VALUE_BYTES_CEILING = 64 * 1024 * 1024

/**
 * The limit of a batch in a service's log, and of a command or reply between brokers. Only new values are checked
 * against `service.value.bytes.max`, so stored ones still replicate if an operator lowers it.
 */
export const SERVICE_MESSAGE_BYTES_MAX = VALUE_BYTES_CEILING + 32 * 1024 * 1024

/**
 * A stored value above this size is large. It is passed on as bytes, because decoding it would block the event loop,
 * and only a request for that value reads it. No value is large below feature level 2.
 */
export const LARGE_VALUE_BYTES = 512 * 1024
