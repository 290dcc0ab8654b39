#!/usr/bin/env bash
# Downloads the jars of Apache Cassandra from Maven Central, for `--program cassandra`. They take 70 MB. Needs
# Maven, on any Java. Cassandra itself runs only on Java 11 or 17, which you select with JAVA_HOME.
#
#   scripts/install-cassandra.sh [VERSION]
#
# CASSANDRA_JARS names their directory [~/.cache/rumormill/cassandra]. The script replaces the jars of an
# earlier version.
set -euo pipefail

version=${1:-5.0.9}
jars=$(realpath -m "${CASSANDRA_JARS:-$HOME/.cache/rumormill/cassandra}")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

cat >"$scratch/pom.xml" <<END
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>rumormill</groupId>
  <artifactId>cassandra-jars</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.cassandra</groupId>
      <artifactId>cassandra-all</artifactId>
      <version>$version</version>
    </dependency>
  </dependencies>
</project>
END
mvn --quiet --batch-mode --file "$scratch/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$scratch/jars"
mkdir -p "$jars"
# The list names the jars that this script has installed. Other files stay.
[[ ! -f $jars/installed.txt ]] || (cd "$jars" && xargs rm -f <installed.txt)
ls "$scratch/jars" >"$jars/installed.txt"
mv "$scratch"/jars/*.jar "$jars"
echo "Cassandra $version is in $jars"
