import { expect, it } from 'vitest'
import { Mailboxes } from './mailboxes.ts'
import type { Poll, PollResult } from './messages.ts'

function setUp() {
  const mailboxes = new Mailboxes()
  const poll = (sequence: number, fields: Partial<Poll> = {}) =>
    mailboxes.decide(
      { kind: 'pubsub-poll', sender: 's', sequence, isFirst: false, counts: [], mayWait: true, ...fields },
      sequence,
    )
  const publish = (channel: string, message: string) =>
    mailboxes.send([mailboxes.address(channel, message, new Map())])
  poll(1, {
    isFirst: true,
    mayWait: false,
    counts: [
      ['ca', 2],
      ['cb', 1],
    ],
  })
  return { mailboxes, poll, publish }
}

it('holds a poll until a message arrives', () => {
  const { poll, publish } = setUp()
  expect(poll(2).replies).toEqual([])
  expect(publish('other', 'x')).toEqual([])
  expect(publish('a', 'x')).toMatchObject([{ requestId: 2, reply: { deliveries: [['ca', 'a', 'x']] } }])
})

it('does not hold a poll that its wake command has overtaken', () => {
  const { mailboxes, poll } = setUp()
  mailboxes.decide({ kind: 'pubsub-wake', sender: 's', sequence: 2 }, 9)
  expect(poll(2).replies).toHaveLength(1)
})

it('rejects a delayed poll, and a poll after a lost one', () => {
  const { mailboxes, poll } = setUp()
  for (const { replies } of [poll(1, { isFirst: true }), poll(3)])
    expect(replies).toMatchObject([{ reply: { kind: 'pubsub-none' } }])
  expect(mailboxes.subscriptionCount).toBe(3)
})

it('ends an idle poll, and forgets a broker that stops polling', () => {
  const { mailboxes, poll } = setUp()
  const fired = poll(2).timers!.map(
    (timer) => timer.delayMs !== null && mailboxes.decide(timer.command, -1).replies,
  )
  expect(fired).toMatchObject([[{ requestId: 2 }], []])
  expect(mailboxes.subscriptionCount).toBe(0)
})

it('reports a flooded channel, and keeps the messages of a quiet one', () => {
  const { poll, publish } = setUp()
  for (let count = 0; count < 5_000; count++) publish('a', 'x'.repeat(1_000))
  const message = 'y'.repeat(2_000)
  publish('b', message)
  expect(poll(2).replies![0]!.reply).toMatchObject({
    overflowed: ['ca'],
    deliveries: expect.arrayContaining([['cb', 'b', message]]),
  })
})

it('drops the busiest channels first, even if a flood is spread over many', () => {
  const { poll, publish } = setUp()
  const channels = Array.from({ length: 400 }, (_, index) => `flood${index}`)
  poll(2, { mayWait: false, counts: channels.map((channel) => [`c${channel}`, 1]) })
  for (const channel of channels) {
    for (let count = 0; count < 16; count++) publish(channel, 'x'.repeat(800))
    if (channel.endsWith('99')) publish('b', 'y'.repeat(2_000))
  }
  const { deliveries, overflowed } = poll(3).replies![0]!.reply as PollResult
  expect(overflowed).not.toContain('cb')
  expect(deliveries.filter(([selector]) => selector === 'cb')).toHaveLength(4)
  expect(deliveries.flat().join('').length).toBeLessThan(4 * 1024 * 1024)
})
