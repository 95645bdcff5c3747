/** A stored definition, such as a schedule, that keeps writing records with one key. */
export interface KeyedDefinition {
  readonly name: string
  readonly topic: string
  readonly key: Buffer
}

/** Reads a service's keyed definitions. A restore compares them with the erased keys. */
export type KeyedDefinitionReader = DefinitionReader<KeyedDefinition>

/** Reads a service's current definitions, or parts of them, from its log without a broker. */
export interface DefinitionReader<Definition> {
  /** The `name` in the service's manifest. */
  readonly service: string
  /** Starts to replay one partition. `apply` throws if a batch is corrupt. */
  createReplay(): { apply(batch: Buffer): void; definitions(): Iterable<Definition> }
}
