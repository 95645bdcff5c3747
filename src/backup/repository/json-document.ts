import { createRequire } from 'node:module'
import { gunzipSync } from 'node:zlib'
import type { Ajv } from 'ajv'
import type { JsonSchema } from '../../endpoint/json-schemas.ts'
import { StoreError } from '../../storage/objects/object-store.ts'

/** The largest manifest or pack index, stored or decompressed. Enough for about a million partitions. */
export const DOCUMENT_BYTES_MAX = 64 * 1024 * 1024
/**
 * The highest offset that a backup may contain. Leaves space below 2^53 for the offsets that a restore skips.
 */
export const BACKUP_OFFSET_MAX = 2 ** 52

/** Returns the schema of an integer. In all backup schemas, `title` names the field in errors. */
export function integer(title: string, minimum = 0, maximum = Number.MAX_SAFE_INTEGER) {
  return { title, type: 'integer', minimum, maximum } as const
}

export function matching(title: string, { source }: RegExp) {
  return { title, type: 'string', pattern: source } as const
}

export function list(title: string, items: JsonSchema) {
  return { title, type: 'array', items } as const
}

export function tuple(title: string, items: readonly JsonSchema[]) {
  return { title, type: 'array', items, minItems: items.length, maxItems: items.length } as const
}

export const TOPIC_ID_SCHEMA = matching('topic ID', /^[A-Za-z0-9_-]{22}$/)
export const PARTITION_INDEX_SCHEMA = integer('partition number', 0, 2 ** 31 - 1)
export const CHECKSUM_SCHEMA = integer('checksum', 0, 2 ** 32 - 1)
export const SHA256_SCHEMA = matching('checksum', /^[0-9a-f]{64}$/)

const require = createRequire(import.meta.url)
let ajv: Ajv | undefined

/**
 * Validates JSON from the backup repository object `name`. Checksums do not make it trustworthy, because an
 * attacker who can write to an unencrypted repository can recompute them.
 * @throws StoreError `corrupt`, with a message that never repeats the input
 */
export function validateDocument<Document>(name: string, schema: JsonSchema, value: unknown): Document {
  // Every CLI command imports this module, so Ajv loads on first use.
  const library: typeof import('ajv') = require('ajv')
  ajv ??= new library.Ajv({ verbose: true, meta: false, validateSchema: false })
  if (ajv.validate<Document>(schema, value)) return value
  throw invalidFieldError(name, ajv.errors![0]!.parentSchema!['title'])
}

/** Like `validateDocument`, for gzipped JSON. */
export function parseDocument<Document>(name: string, schema: JsonSchema, bytes: Buffer): Document {
  let value: unknown
  try {
    value = JSON.parse(gunzipSync(bytes, { maxOutputLength: DOCUMENT_BYTES_MAX }).toString())
  } catch (error) {
    throw invalidFieldError(
      name,
      `content (expected gzipped JSON of at most ${DOCUMENT_BYTES_MAX} bytes)`,
      error,
    )
  }
  return validateDocument(name, schema, value)
}

export function invalidFieldError(name: string, field: string, cause?: unknown): StoreError {
  return new StoreError('corrupt', `${name} is corrupt: invalid ${field}`, { cause })
}
