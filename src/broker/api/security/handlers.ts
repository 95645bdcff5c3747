import type { HandlersFor } from '../../net/handler.ts'
import { type AclApi, type AclPorts, aclHandlers } from './acls.ts'
import {
  type DelegationTokenApi,
  type DelegationTokenPorts,
  delegationTokenHandlers,
} from './delegation-tokens.ts'
import { type SaslApi, saslHandlers } from './sasl.ts'
import { type ScramUserApi, type ScramUserPorts, scramUserHandlers } from './scram-users.ts'

/** The Kafka APIs for ACLs, delegation tokens, SASL and SCRAM credentials. */
export type SecurityApi = AclApi | DelegationTokenApi | SaslApi | ScramUserApi

/** The dependencies of the security handlers. */
type SecurityPorts = AclPorts & DelegationTokenPorts & ScramUserPorts

/** Creates the handlers of the APIs that manage authentication and authorization. */
export function securityHandlers(ports: SecurityPorts): HandlersFor<SecurityApi> {
  return {
    ...aclHandlers(ports),
    ...delegationTokenHandlers(ports),
    ...saslHandlers,
    ...scramUserHandlers(ports),
  }
}
