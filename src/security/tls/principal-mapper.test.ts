import { describe, expect, it } from 'vitest'
import { certificateNameOf, PrincipalMapper } from './principal-mapper.ts'

describe('ssl.principal.mapping.rules', () => {
  it.each([
    ['DEFAULT', 'CN=alice,O=peer', 'CN=alice,O=peer'],
    ['RULE:^CN=([^,]+).*$/$1/,DEFAULT', 'CN=alice,O=peer', 'alice'],
    [
      'RULE:^CN=(.*?),OU=ops.*$/$1/L, RULE:^CN=(.*?),.*$/$1@other/U ,DEFAULT',
      'CN=Alice,O=peer',
      'ALICE@OTHER',
    ],
    ['RULE:^CN=(.*?),OU=ops.*$/$1/L,DEFAULT', 'CN=Alice,OU=ops,O=peer', 'alice'],
    ['RULE:CN=a\\/b/a\\/b/', 'CN=a/b', 'a/b'],
    // A rule must match the entire distinguished name.
    ['RULE:CN=alice/root/', 'CN=alice,O=peer', null],
    ['RULE:CN=alice/root/', 'O=peer,CN=alice', null],
  ])('%s maps %s to the user %s', (rules, name, user) => {
    expect(new PrincipalMapper(rules).userOf(name)).toBe(user)
  })

  it.each(['RULE:CN=(.*)', 'ALICE', 'RULE:(/x/', 'RULE:a/b/X'])('rejects the invalid rule %s', (rules) => {
    expect(() => new PrincipalMapper(rules)).toThrow('ssl.principal.mapping.rules')
  })
})

it('formats distinguished names as Java does', () => {
  expect(certificateNameOf({ subject: 'C=DE\nO=a\\, b\nCN=x + UID=7' })).toBe('CN=x+UID=7,O=a\\, b,C=DE')
})

it.each([
  ['DNS:app.example, URI:spiffe://example.org/app', 'URI:spiffe://example.org/app'],
  ['othername:<unsupported>, DNS:admin, DNS:other', 'DNS:admin'],
  ['othername:<unsupported>', null],
  [undefined, null],
])(
  'a certificate with an empty subject and the alternative names %s has the user %s',
  (subjectAltName, user) => {
    for (const rules of ['DEFAULT', 'RULE:(.*)/$1/'])
      expect(new PrincipalMapper(rules).userOf(certificateNameOf({ subjectAltName }))).toBe(user)
  },
)
