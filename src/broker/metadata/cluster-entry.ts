import { getOrCreate } from '../../base/collections.ts'
import { tryOrNull } from '../../base/errors.ts'
import { printablePeerMessage } from '../../base/peer-schemas.ts'
import type { MetadataImage } from './metadata-image.ts'

/** Peer messages limit the length of one config value, so the JSON of an entry is stored in parts. */
const PART_LENGTH = 32_000
const INVALID = Symbol('invalid')

/** The part of the cluster metadata that holds the entries. A backup has it too. */
export type ClusterState = Pick<MetadataImage, 'clusterState'> &
  Partial<Pick<MetadataImage, 'clusterStateVersion'>>

type Configs = ReadonlyMap<string, string>

interface EntryFormat<Value> {
  /** The name of the only entry of this type, or a prefix that ends in `:`. */
  readonly name: string
  /** The term for an entry in error messages. */
  readonly label: string
  /** Returns the value of an entry, or null if it is invalid. `configs` can have fields that change separately. */
  parse(json: unknown, configs: Configs, name: string): Value | null
}

/** An entry exists, but does not match its schema. A defect, another release or a forged backup has written it. */
export class InvalidEntryError extends Error {
  constructor(label: string, name: string) {
    super(
      `the ${label} '${printablePeerMessage(name)}' in the cluster metadata is invalid: see 'millrace cluster discard-entry --help'`,
    )
  }
}

/**
 * One type of entry in `MetadataImage.clusterState`. The configs `0`, `1`, ... of an entry hold its value as JSON.
 * An entry is absent, valid or invalid. Reads throw for an invalid entry, so that no caller takes it for an absent one.
 * List each type in `cluster-entry-types.ts`, so that the controller validates writes and health checks cover it.
 */
export class ClusterEntryType<Value extends object> {
  readonly #format: EntryFormat<Value>
  /** The configs of an entry are immutable, so a value keeps its identity until the entry changes. */
  readonly #values = new WeakMap<Configs, Value | typeof INVALID>()
  readonly #invalidNames = new WeakMap<object, { version: number | undefined; names: readonly string[] }>()

  constructor(format: EntryFormat<Value>) {
    this.#format = format
  }

  get label(): string {
    return this.#format.label
  }

  hasName(name: string): boolean {
    const own = this.#format.name
    return own.endsWith(':') ? name.startsWith(own) : name === own
  }

  /** Returns the names of all entries of this type, including the invalid ones. */
  names({ clusterState }: ClusterState): string[] {
    return [...clusterState.keys()].filter((name) => this.hasName(name))
  }

  /** Returns the value of an entry, or null if the entry is absent. @throws InvalidEntryError */
  read({ clusterState }: ClusterState, name: string): Value | null {
    const configs = clusterState.get(name)
    const value = configs === undefined ? null : this.#parse(name, configs)
    if (value === INVALID) throw this.invalidError(name)
    return value
  }

  /** Returns whether an entry exists and is invalid. */
  isInvalid({ clusterState }: ClusterState, name: string): boolean {
    const configs = clusterState.get(name)
    return configs !== undefined && !this.accepts(name, configs)
  }

  /** Returns the names of the invalid entries. It takes constant time while the cluster state does not change. */
  invalidNames(image: ClusterState): readonly string[] {
    const version = image.clusterStateVersion
    const cached = this.#invalidNames.get(image.clusterState)
    if (version !== undefined && cached?.version === version) return cached.names
    const names = this.names(image).filter((name) => this.isInvalid(image, name))
    this.#invalidNames.set(image.clusterState, { version, names })
    return names
  }

  /** Returns whether an entry with these configs is valid. */
  accepts(name: string, configs: Configs): boolean {
    return this.#parse(name, configs) !== INVALID
  }

  invalidError(name: string): InvalidEntryError {
    return new InvalidEntryError(this.#format.label, name)
  }

  #parse(name: string, configs: Configs): Value | typeof INVALID {
    return getOrCreate(this.#values, configs, () => {
      const json = tryOrNull((): unknown => JSON.parse(partsOf(configs).join('')))
      return this.#format.parse(json, configs, name) ?? INVALID
    })
  }
}

/** Returns the configs that store a value in an entry. */
export function entryConfigs(value: object): [name: string, value: string][] {
  const text = JSON.stringify(value)
  const configs: [string, string][] = []
  for (let at = 0; at < text.length; ) {
    // Half of a surrogate pair would not survive the encoding as UTF-8.
    const splitsPair = (text.codePointAt(at + PART_LENGTH - 1) ?? 0) > 0xffff
    const end = at + PART_LENGTH - (splitsPair ? 1 : 0)
    configs.push([String(configs.length), text.slice(at, end)])
    at = end
  }
  return configs
}

/** Returns the parts of an entry's JSON, in order. */
export function partsOf(configs: Configs): string[] {
  const parts: string[] = []
  while (configs.has(String(parts.length))) parts.push(configs.get(String(parts.length))!)
  return parts
}
