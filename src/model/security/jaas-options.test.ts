import { expect, it } from 'vitest'
import { parseJaasOptions } from './jaas-options.ts'

it('parses quoted and unquoted login module options', () => {
  const text = `org.apache.kafka.common.security.plain.PlainLoginModule required
    username="admin" password='it''s' user_al-ice="a \\"b\\" \\\\ = ; c" tokenauth=true user_bob = x;`
  expect([...parseJaasOptions(text.replace("it''s", 'its'))]).toEqual([
    ['username', 'admin'],
    ['password', 'its'],
    ['user_al-ice', 'a "b" \\ = ; c'],
    ['tokenauth', 'true'],
    ['user_bob', 'x'],
  ])
  expect(parseJaasOptions('').size).toBe(0)
})
