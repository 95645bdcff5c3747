import { isReplicaId, type ReplicaId } from '../../base/replica-id.ts'
import { type Uuid, uuidFromString } from '../../base/uuid.ts'

/** A record of the metadata log that cannot be understood: damaged, or written by a newer release. */
export class MetadataRecordError extends Error {
  override readonly name: string = 'MetadataRecordError'
}

/** The names of replicas that a record tells: each is in it once, and elsewhere stands its place among them. */
export class ReplicaTable {
  readonly names: ReplicaId[] = []
  readonly #places = new Map<ReplicaId, number>()

  placesOf(ids: readonly ReplicaId[]): number[] {
    return ids.map((id) => {
      const place = this.#places.get(id) ?? this.names.push(id) - 1
      this.#places.set(id, place)
      return place
    })
  }
}

/** The fields of one record, taken in order. Every method throws a MetadataRecordError for a field of another kind. */
export class Fields {
  readonly #fields: readonly unknown[]
  #next = 0
  #names: readonly ReplicaId[] = []

  constructor(fields: readonly unknown[]) {
    this.#fields = fields
  }

  /** Whether all that the record has was taken: one of an earlier release ends sooner. */
  get isAtEnd(): boolean {
    return this.#next >= this.#fields.length
  }

  text(): string {
    return asText(this.#take())
  }

  textOrNull(): string | null {
    const field = this.#take() ?? null
    return field === null ? null : asText(field)
  }

  whole(): number {
    return asWhole(this.#take())
  }

  flag(): boolean {
    const field = this.#take()
    if (typeof field !== 'boolean') throw new MetadataRecordError('a metadata record field is not a boolean')
    return field
  }

  uuid(): Uuid {
    return asUuid(this.#take())
  }

  uuidOrNull(): Uuid | null {
    const field = this.#take() ?? null
    return field === null ? null : asUuid(field)
  }

  /** Numbers of brokers for each partition. */
  nodes(): number[][] {
    return asArray(this.#take()).map(asWholes)
  }

  /** The names for `replicaIds` of this record, see ReplicaTable. */
  replicaTable(): void {
    this.#names = asArray(this.#take()).map((field) => {
      const name = asText(field)
      if (!isReplicaId(name))
        throw new MetadataRecordError('a metadata record field is not a valid replica id')
      return name
    })
  }

  /** The names at these places of the record's table. */
  replicaIds(places: unknown): ReplicaId[] {
    return asArray(places).map((place) => {
      const name = this.#names[asWhole(place)]
      if (name === undefined)
        throw new MetadataRecordError(
          "a metadata record refers to a replica that is missing from the record's replica table",
        )
      return name
    })
  }

  rows(): unknown[][] {
    return asArray(this.#take()).map(asArray)
  }

  list<Element>(element: (fields: unknown[]) => Element): Element[] {
    return asArray(this.#take()).map((fields) => element(asArray(fields)))
  }

  /** A list that may be absent. */
  optional<Element>(element: (fields: unknown[]) => Element): Element | null {
    const field = this.#take() ?? null
    return field === null ? null : element(asArray(field))
  }

  configs(): (readonly [name: string, value: string])[] {
    return this.list(([name, value]) => [asText(name), asText(value)] as const)
  }

  #take(): unknown {
    return this.#fields[this.#next++]
  }
}

/** The list that a field is. Throws a MetadataRecordError where it is none, and so do the others. */
export function asArray(field: unknown): unknown[] {
  if (!Array.isArray(field)) throw new MetadataRecordError('a metadata record field is not a list')
  return field
}

/** The text that a field is. */
export function asText(field: unknown): string {
  if (typeof field !== 'string') throw new MetadataRecordError('a metadata record field is not a string')
  return field
}

/** The whole number that a field is. */
export function asWhole(field: unknown): number {
  if (typeof field !== 'number' || !Number.isSafeInteger(field))
    throw new MetadataRecordError('a metadata record field is not an integer')
  return field
}

/** The whole numbers that a field is a list of. */
export function asWholes(field: unknown): number[] {
  return asArray(field).map(asWhole)
}

/** The id that a field is in printed form. */
export function asUuid(field: unknown): Uuid {
  const id = uuidFromString(asText(field))
  if (id === null) throw new MetadataRecordError('a metadata record field is not a UUID')
  return id
}
