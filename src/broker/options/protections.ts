/**
 * Keeps a secured cluster secured if a broker starts with the wrong settings (ADR 74). The metadata records
 * which protections brokers have had, so the record reaches new brokers and backups too.
 */

import { OptionsError } from '../../base/options.ts'
import type { BrokerOptions } from './broker-options.ts'
import type { NonKafkaListener } from './listeners.ts'

/** The access table entry that maps each protection to `on` or `off`. Only a secured cluster has it. */
export const PROTECTIONS_ENTRY = 'cluster-key:protections'

/** The fields of `PROTECTIONS_ENTRY`, or undefined if the cluster was never secured. */
type RecordedProtections = ReadonlyMap<string, string> | undefined

interface Protection {
  readonly description: string
  /** Returns null if the protection does not apply, as for a disabled listener. */
  isOn(options: BrokerOptions): boolean | null
}

/** The webhook portal is not listed, because its authentication cannot be turned off. */
const LISTENER_PROTECTIONS: Readonly<Record<Lowercase<Exclude<NonKafkaListener, 'PORTAL'>>, Protection>> = {
  http: listenerProtection('HTTP'),
  resp: listenerProtection('RESP'),
  rls: listenerProtection('RLS'),
  peer: {
    description: 'authentication between brokers',
    isOn: (options) => options.peerListener && options.isPeerPortAuthenticated,
  },
}

const PROTECTIONS: Readonly<Record<string, Protection>> = {
  kafka: {
    description: 'authentication on every Kafka listener',
    isOn: (options) => options.listeners.every(({ name }) => options.requiresAuthentication(name)),
  },
  'any-kafka': {
    description: 'a Kafka listener with authentication',
    isOn: (options) => options.listeners.some(({ name }) => options.requiresAuthentication(name)),
  },
  ...LISTENER_PROTECTIONS,
  acls: { description: 'ACLs (authorizer.class.name)', isOn: hasAuthorizer },
  'default-deny': {
    description: 'allow.everyone.if.no.acl.found=false',
    isOn: (options) => (hasAuthorizer(options) ? !options.get('allow.everyone.if.no.acl.found') : null),
  },
}

function listenerProtection(name: NonKafkaListener): Protection {
  return {
    description: `authentication on the ${name} listener`,
    isOn: (options) => options.nonKafkaListeners[name] && options.requiresAuthentication(name),
  }
}

function hasAuthorizer(options: BrokerOptions): boolean {
  return options.get('authorizer.class.name') !== ''
}

/** Returns the names of the protections that a broker's options turn on, or leave off. */
export function protectionsThatAre(isOn: boolean, options: BrokerOptions): string[] {
  return Object.keys(PROTECTIONS).filter((name) => PROTECTIONS[name]!.isOn(options) === isOn)
}

/** Whether the cluster requires a protection. A new listener needs authentication if the Kafka listeners do. */
export function isRequired(name: string, recorded: RecordedProtections): boolean {
  const isNewListener = Object.hasOwn(LISTENER_PROTECTIONS, name) && !recorded?.has(name)
  return recorded?.get(isNewListener ? 'kafka' : name) === 'on'
}

/** Returns the protections that a broker's options neither enable nor waive. */
export function missingProtections(options: BrokerOptions): string[] {
  const waived: readonly string[] = options.get('security.allow.unsecured')
  return protectionsThatAre(false, options).filter((name) => !waived.includes(name))
}

/** Returns an error message if the cluster requires one of the `missing` protections, or null. */
export function validateProtections(
  missing: readonly string[],
  recorded: RecordedProtections,
): string | null {
  const names = Object.keys(PROTECTIONS).filter(
    (name) => missing.includes(name) && isRequired(name, recorded),
  )
  if (names.length === 0) return null
  return (
    `the cluster's data is secured: start this broker with its --config file. ` +
    `Its settings lack ${names.map((name) => PROTECTIONS[name]!.description).join(', ')}. ` +
    `To start without that protection, pass --allow-unsecured ${names.join()} (security.allow.unsecured)`
  )
}

/** @throws OptionsError if the options lack a protection that the cluster requires */
export function checkProtections(options: BrokerOptions, recorded: RecordedProtections): void {
  const error = validateProtections(missingProtections(options), recorded)
  if (error !== null) throw new OptionsError([error])
}
