import { type RespLine, respError } from '../../base/resp-command.ts'
import type { Refused } from '../answers.ts'

/** The reasons for which machines could not be asked, as sentences. `things`: what they keep; `overloaded`: what there is too much of. */
export function refusalTexts(
  things: string,
  overloaded: string,
): Readonly<Record<Refused['refused'], string>> {
  return {
    loading: `the broker is still loading ${things}`,
    'not-leader': `the partition that stores ${things} has no leader right now`,
    unavailable: `the partition that stores ${things} is temporarily unavailable`,
    overloaded,
    truncated: `the log that stores ${things} is truncated, and an operator must recover it (see millrace cluster health)`,
  }
}

/** The same as errors for clients of Redis, which say whether something may have come of a command. `done`: what that is. */
export function respRefusals(
  things: string,
  overloaded: string,
  done: string,
): Readonly<Record<Refused['refused'], RespLine>> {
  const texts = refusalTexts(things, overloaded)
  return {
    loading: respError(`LOADING ${texts.loading}: try again`),
    truncated: respError(`ERR ${texts.truncated}`),
    overloaded: respError(`BUSY ${texts.overloaded}: try again`),
    'not-leader': respError(`ERR ${texts['not-leader']}: the command may or may not have been ${done}`),
    unavailable: respError(`ERR ${texts.unavailable}: the command may or may not have been ${done}`),
  }
}
