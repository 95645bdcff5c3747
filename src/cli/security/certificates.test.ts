import { X509Certificate } from 'node:crypto'
import { expect, it } from 'vitest'
import { createCertificateAuthority, issueCertificate } from './certificates.ts'

const VALIDITY = { notBefore: new Date('2026-01-01T00:00:00Z'), notAfter: new Date('2027-01-01T00:00:00Z') }

it('creates a CA and issues certificates signed by it', async () => {
  const authority = await createCertificateAuthority({ name: 'our authority', ...VALIDITY })
  const hosts = ['broker.example', '127.0.0.1', '::1']
  const issued = await issueCertificate(authority, { name: 'Zoë', organization: 'us', hosts, ...VALIDITY })
  const root = new X509Certificate(authority.certificate)
  const certificate = new X509Certificate(issued.certificate)
  expect(root.ca).toBe(true)
  expect(certificate.ca).toBe(false)
  expect(certificate.checkIssued(root) && certificate.verify(root.publicKey)).toBe(true)
  expect(certificate.subject).toBe('CN=Zoë\nO=us')
  expect(certificate.checkHost('broker.example')).toBe('broker.example')
  expect(certificate.checkIP('127.0.0.1')).toBe('127.0.0.1')
  expect(certificate.checkIP('::1')).toBe('::1')
  expect(certificate.checkHost('other.example')).toBeUndefined()
  expect(new Date(certificate.validTo)).toEqual(VALIDITY.notAfter)
})
