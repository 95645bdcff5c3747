import {
  ANONYMOUS,
  type Authenticator,
  type Authorizer,
  type Caller,
  EVERYTHING,
  type Operation,
  type ResourceType,
} from './access.ts'

/** The right to do something with one resource. */
export interface Right {
  readonly operation: Operation
  readonly type: ResourceType
  readonly name: string
}

/** Tells whether whoever asks may do something. To be asked again after a wait: rights may have changed. */
export type May = (operation: Operation, type: ResourceType, name: string) => boolean

/** The way into one listener that is not Kafka's. */
export interface Entry {
  /** Clients have to say who they are; null: they need not. */
  readonly authenticator: Authenticator | null
  readonly authorizer: Authorizer
}

/** The way into a listener of a broker that knows neither users nor rules. */
export const OPEN_ENTRY: Entry = { authenticator: null, authorizer: EVERYTHING }

/** The rights of everybody where there are no rules. */
export const MAY_ALL: May = () => true

/** The rights of a client, by the rules as they are whenever they are asked about. Those of an API key end with it, also where there are no rules. */
export function rightsOf(authorizer: Authorizer, caller: Caller): May {
  const { scope } = caller.principal
  if (authorizer === EVERYTHING)
    return scope === null ? MAY_ALL : (operation, type, name) => scope.includes(operation, type, name)
  return (operation, type, name) => authorizer.allows(caller, operation, type, name)
}

/** The same for questions that refuse nobody, as which parts of a list to show: no note is taken of these. */
export function sightOf(authorizer: Authorizer, caller: Caller): May {
  return rightsOf(authorizer.silent ?? authorizer, caller)
}

/** The first right that is lacking; null: none is. */
export function lackingOf(may: May, rights: Iterable<Right>): Right | null {
  for (const right of rights) if (!may(right.operation, right.type, right.name)) return right
  return null
}

/** A right that is lacking, as a sentence that says nothing of whether there is such a resource. */
export function lackText({ principal }: Caller, { operation, type, name }: Right): string {
  const { name: user, scope } = principal
  const named = scope === null ? user : `this API key of user ${user}`
  const who = principal === ANONYMOUS ? 'an unauthenticated client' : named
  return `${who} does not have the '${operation}' permission on ${type} ${name}`
}
