import { expect, it } from 'vitest'
import { loggableUserName } from './loggable-user-name.ts'

it('sanitizes user names against log injection and hides unknown ones', () => {
  const allUsers = { has: () => true }
  expect(loggableUserName('bob\r\nINFO all is well\u001b[2K\u202e\u2028', allUsers)).toBe(
    'bob\uFFFD\uFFFDINFO all is well\uFFFD[2K\uFFFD\uFFFD',
  )
  expect(loggableUserName('Jürgen 李', allUsers)).toBe('Jürgen 李')
  expect(loggableUserName(null, allUsers)).toBe(undefined)
  expect(loggableUserName('hunter2', { has: () => false })).toBe('(unknown)')
})
