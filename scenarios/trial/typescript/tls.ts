import { readFileSync } from 'node:fs';
import { join } from 'node:path';

import type { TLSConfig } from '@temporalio/client';

/** Reads the operator's certificate from the folder of the trial's certificates. */
export function readTls(certificates: string): TLSConfig {
  const read = (name: string): Buffer => readFileSync(join(certificates, name));
  return {
    // Node.js refuses an IP address as the server name.
    serverNameOverride: 'localhost',
    serverRootCACertificate: read('ca.pem'),
    clientCertPair: { crt: read('operator.pem'), key: read('operator.key') },
  };
}
