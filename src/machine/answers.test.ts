import { expect, it } from 'vitest'
import { ManualEnvironment } from '../base/environment.ts'
import { Answers, type Refused } from './answers.ts'

it('a reply that is not committed in time is refused when its time has come, at whatever fraction of a millisecond', () => {
  const environment = new ManualEnvironment()
  const overloads = { queue: 0, share: 0 }
  const answers = new Answers<string>({
    environment,
    log: { endOffset: 0, highWatermark: 0, confirmLeadership: () => null },
    commitTimeoutMs: 30_000,
    unansweredMax: 10,
    overloads,
  })
  const heard: (string | Refused)[] = []
  // (0.1 + 30000) - 30000 is less than 0.1.
  environment.advance(0.1)
  answers.reply(answers.take((answer) => heard.push(answer), null)!, 'done', 1)
  environment.advance(29_999)
  expect(heard).toEqual([])
  environment.advance(1)
  expect(heard).toEqual([{ refused: 'unavailable' }])
})
