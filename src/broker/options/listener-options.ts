import { type OptionDefinition, parseOption } from '../../base/options.ts'
import {
  type BrokerOptionName,
  type BrokerOptionValues,
  brokerOptions,
  isBrokerOption,
} from './broker-option-table.ts'

const PREFIX = 'listener.name.'
/** The SASL mechanisms that can appear in the name of a per-listener option. */
const MECHANISMS = ['plain', 'scram-sha-256', 'scram-sha-512', 'oauthbearer', 'gssapi'] as const
const PER_LISTENER_OPTION_PATTERN = /^(?:ssl|sasl)\.|^connections\.max\.reauth\.ms$/
/** Matches what precedes the option in a per-listener name, and captures the listener. */
export const LISTENER_PREFIX = new RegExp(`^listener\\.name\\.([^.]+)\\.(?:(?:${MECHANISMS.join('|')})\\.)?`)

/** Returns the valid names that have the same listener prefix as `name`, if any. */
export function optionNamesLike(name: string): string[] {
  const prefix = LISTENER_PREFIX.exec(name)?.[0] ?? ''
  return Object.keys(brokerOptions)
    .map((option) => prefix + option)
    .filter(brokerOptionDefinitionOf)
}

/**
 * Returns the option in a name such as `listener.name.external.scram-sha-256.sasl.jaas.config`, or null if
 * the name has another form or the option cannot be set per listener.
 */
export function parseListenerOptionName(name: string): BrokerOptionName | null {
  const prefix = LISTENER_PREFIX.exec(name)?.[0]
  if (prefix === undefined) return null
  const option = name.slice(prefix.length)
  return isBrokerOption(option) && PER_LISTENER_OPTION_PATTERN.test(option) ? option : null
}

/**
 * Returns the definition of a broker option, with or without a listener prefix, or null if the name is
 * unknown.
 */
export function brokerOptionDefinitionOf(name: string): OptionDefinition | null {
  if (isBrokerOption(name)) return brokerOptions[name]
  const listenerOption = parseListenerOptionName(name)
  return listenerOption === null ? null : brokerOptions[listenerOption]
}

/**
 * The option values for one listener: its `listener.name.*` overrides, with the broker-wide values as
 * fallback.
 */
export class ListenerOptionValues {
  readonly #texts: ReadonlyMap<string, string>
  readonly #values: BrokerOptionValues
  /** The option name prefixes to try, most specific first. */
  readonly #prefixes: readonly string[]

  /**
   * Creates a view of the broker options as they apply to one listener and, optionally, one SASL mechanism.
   * The values in `texts` must already be validated.
   */
  constructor(
    texts: ReadonlyMap<string, string>,
    values: BrokerOptionValues,
    listener: string,
    mechanism: string | null,
  ) {
    this.#texts = texts
    this.#values = values
    const prefix = `${PREFIX}${listener.toLowerCase()}.`
    this.#prefixes = mechanism === null ? [prefix] : [`${prefix}${mechanism.toLowerCase()}.`, prefix]
  }

  /** Returns whether the option is explicitly set, either for this listener or broker-wide. */
  isSet(name: BrokerOptionName): boolean {
    return this.#texts.has(name) || this.#prefixes.some((prefix) => this.#texts.has(`${prefix}${name}`))
  }

  get<Name extends BrokerOptionName>(name: Name): BrokerOptionValues[Name] {
    for (const prefix of this.#prefixes) {
      const text = this.#texts.get(`${prefix}${name}`)
      if (text === undefined) continue
      const parsed = parseOption(name, brokerOptions[name], text)
      if ('value' in parsed) return parsed.value as BrokerOptionValues[Name]
    }
    return this.#values[name]
  }
}
