import { type Environment, expiryMs } from '../base/environment.ts'
import { uuidFromRandom, uuidToString } from '../base/uuid.ts'
import type { DecisionContext } from './state-machine.ts'

/** Reads the time and the sources of randomness for one decision of a state machine. */
export function createDecisionContext(environment: Environment): DecisionContext {
  return {
    wallMs: environment.wallMs(),
    expiryMs: () => expiryMs(environment),
    monotonicMs: environment.monotonicMs(),
    uniqueId: () => uuidToString(uuidFromRandom(environment.randomBytes(16))),
    random: () => environment.random(),
  }
}
