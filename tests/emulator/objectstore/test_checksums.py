import pytest

from emulator.objectstore.bodies import ALGORITHMS
from tests.emulator.objectstore.conftest import code_of


@pytest.mark.parametrize("algorithm", ["CRC32", "SHA1", "SHA256"])
def test_a_checksum_is_verified_kept_and_given_back(s3, algorithm):
    put = s3.put_object(Bucket="code", Key="a", Body=b"123456789", ChecksumAlgorithm=algorithm)
    got = s3.get_object(Bucket="code", Key="a", ChecksumMode="ENABLED")

    assert got["Body"].read() == b"123456789"
    assert got[f"Checksum{algorithm}"] == put[f"Checksum{algorithm}"] != ""


def test_a_wrong_checksum_changes_nothing(s3):
    s3.put_object(Bucket="code", Key="a", Body=b"old")

    assert (
        code_of(s3.put_object, Bucket="code", Key="a", Body=b"new", ChecksumCRC32="AAAAAA==") == "BadDigest"
    )
    md5 = "1B2M2Y8AsgTpgAmY7PhCfg=="
    assert code_of(s3.put_object, Bucket="code", Key="a", Body=b"new", ContentMD5=md5) == "BadDigest"
    assert s3.get_object(Bucket="code", Key="a")["Body"].read() == b"old"


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        pytest.param("crc32", "cbf43926", id="crc32"),
        pytest.param("crc32c", "e3069283", id="crc32c"),
        pytest.param("crc64nvme", "ae8b14860a799888", id="crc64nvme"),
    ],
)
def test_checksums_are_those_of_the_standards(name, expected):
    checksum = ALGORITHMS[name]()
    checksum.update(b"12345")
    checksum.update(b"6789")

    assert checksum.digest().hex() == expected
