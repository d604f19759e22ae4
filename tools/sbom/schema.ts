import { Version } from '@cyclonedx/cyclonedx-library/Spec';
import { JsonStrictValidator } from '@cyclonedx/cyclonedx-library/Validation';

/** The fields of a CycloneDX document that the tests read. */
export interface Sbom {
  readonly serialNumber?: string;
  readonly metadata: { readonly component: SbomComponent };
  readonly components: readonly SbomComponent[];
  readonly dependencies: readonly { readonly ref: string; readonly dependsOn: readonly string[] }[];
}

interface SbomComponent {
  readonly name: string;
  readonly version?: string;
  readonly purl: string;
  readonly licenses: readonly [{ readonly expression?: string; readonly license?: { readonly id: string } }];
  readonly hashes?: readonly { readonly alg: string; readonly content: string }[];
}

const validator = new JsonStrictValidator(Version.v1dot6);

/** Validates against the official schema of CycloneDX 1.6. Resolves to `null` for a valid document. */
export function schemaErrorsOf(document: object): Promise<unknown> {
  return validator.validate(JSON.stringify(document));
}
