/** Importing all of undici would take three times as long, and would set the global dispatcher of `fetch`. */
declare module 'undici/lib/dispatcher/client.js' {
  export { Client as default } from 'undici'
}
