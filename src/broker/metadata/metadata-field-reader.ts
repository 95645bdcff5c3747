import { getOrCreate } from '../../base/collections.ts'
import { type Uuid, uuidFromString } from '../../base/uuid.ts'
import { isReplicaId, type ReplicaId } from '../../raft/model/replica-id.ts'

/** A metadata record cannot be decoded, because it is corrupt or was written by a newer release. */
export class MetadataRecordError extends Error {
  override readonly name: string = 'MetadataRecordError'
}

/**
 * Dictionary-encodes the replica ids of one metadata record. Each id is stored once, and other fields refer
 * to it by index.
 */
export class ReplicaTable {
  readonly ids: ReplicaId[] = []
  readonly #indexes = new Map<ReplicaId, number>()

  indexesOf(ids: readonly ReplicaId[]): number[] {
    return ids.map((id) => getOrCreate(this.#indexes, id, () => this.ids.push(id) - 1))
  }
}

/**
 * Reads the fields of one metadata record in order. Every method throws a `MetadataRecordError` if the field
 * has the wrong type.
 */
export class MetadataFieldReader {
  readonly #fields: readonly unknown[]
  #next = 0
  #replicaTable: readonly ReplicaId[] = []

  constructor(fields: readonly unknown[]) {
    this.#fields = fields
  }

  text(): string {
    return asText(this.#readField())
  }

  textOrNull(): string | null {
    const field = this.#readField() ?? null
    return field === null ? null : asText(field)
  }

  integer(): number {
    return asInteger(this.#readField())
  }

  flag(): boolean {
    const field = this.#readField()
    if (typeof field !== 'boolean') throw new MetadataRecordError('a metadata record field is not a boolean')
    return field
  }

  uuid(): Uuid {
    return asUuid(this.#readField())
  }

  uuidOrNull(): Uuid | null {
    const field = this.#readField() ?? null
    return field === null ? null : asUuid(field)
  }

  /** Skips the broker ids of each partition. The replica ids in the same record contain them too. */
  skipNodes(): void {
    this.list(asIntegers)
  }

  /** Reads the record's `ReplicaTable`. Must be called before `replicaIds`. */
  readReplicaTable(): void {
    this.#replicaTable = asArray(this.#readField()).map((field) => {
      const id = asText(field)
      if (!isReplicaId(id)) throw new MetadataRecordError('a metadata record field is not a valid replica id')
      return id
    })
  }

  /** Returns the replica ids at the given indexes of the record's replica table. */
  replicaIds(indexes: unknown): ReplicaId[] {
    return asArray(indexes).map((index) => {
      const id = this.#replicaTable[asInteger(index)]
      if (id === undefined)
        throw new MetadataRecordError(
          "a metadata record refers to a replica that is missing from the record's replica table",
        )
      return id
    })
  }

  list<Element>(decode: (fields: unknown[], index: number) => Element): Element[] {
    return asArray(this.#readField()).map((fields, index) => decode(asArray(fields), index))
  }

  /** Decodes an array field, or returns null if the field is null or absent. */
  optional<Element>(decode: (fields: unknown[]) => Element): Element | null {
    const field = this.#readField() ?? null
    return field === null ? null : decode(asArray(field))
  }

  configs(): (readonly [name: string, value: string])[] {
    return this.list(([name, value]) => [asText(name), asText(value)] as const)
  }

  #readField(): unknown {
    return this.#fields[this.#next++]
  }
}

/**
 * Returns a record field as an array.
 * @throws MetadataRecordError if it has another type
 */
export function asArray(field: unknown): unknown[] {
  if (!Array.isArray(field)) throw new MetadataRecordError('a metadata record field is not a list')
  return field
}

/**
 * Returns a record field as a string.
 * @throws MetadataRecordError if it has another type
 */
export function asText(field: unknown): string {
  if (typeof field !== 'string') throw new MetadataRecordError('a metadata record field is not a string')
  return field
}

/**
 * Returns a record field as a safe integer.
 * @throws MetadataRecordError if it is not one
 */
export function asInteger(field: unknown): number {
  if (typeof field !== 'number' || !Number.isSafeInteger(field))
    throw new MetadataRecordError('a metadata record field is not an integer')
  return field
}

/**
 * Returns a record field as an array of safe integers.
 * @throws MetadataRecordError if it is not one
 */
export function asIntegers(field: unknown): number[] {
  return asArray(field).map(asInteger)
}

/**
 * Parses a record field as a UUID string.
 * @throws MetadataRecordError if it is not one
 */
export function asUuid(field: unknown): Uuid {
  const id = uuidFromString(asText(field))
  if (id === null) throw new MetadataRecordError('a metadata record field is not a UUID')
  return id
}
