import { expect, it } from 'vitest'
import { offsetListenerPort } from './listener-port.ts'

it.each([
  [1, 'resp.listener=127.0.0.1:6380', 'resp.listener=127.0.0.1:6380'],
  [3, 'resp.listener=127.0.0.1:6380', 'resp.listener=127.0.0.1:6382'],
  [2, 'rls.listener=[::1]:8081', 'rls.listener=[::1]:8082'],
  [2, 'rls.listener=127.0.0.1:0', 'rls.listener=127.0.0.1:0'],
  [2, 'num.partitions=4', 'num.partitions=4'],
])('for broker %i, maps %s to %s', (node, arg, expected) => {
  expect(offsetListenerPort(node, arg)).toBe(expected)
})
