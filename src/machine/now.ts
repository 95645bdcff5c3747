import { type Environment, expiryMs } from '../base/environment.ts'
import { uuidFromRandom, uuidToString } from '../base/uuid.ts'
import type { Now } from './machine.ts'

/** Reads the time and the sources of randomness for one decision of a state machine. */
export function nowOf(environment: Environment): Now {
  return {
    wallMs: environment.wallMs(),
    expiryMs: () => expiryMs(environment),
    monotonicMs: environment.monotonicMs(),
    uniqueId: () => uuidToString(uuidFromRandom(environment.randomBytes(16))),
    random: () => environment.random(),
  }
}
